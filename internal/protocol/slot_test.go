package protocol

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// The slots and tags are stored state: a client that computed others would not exclude ours.
func TestAPrefixHasFixedSlots(t *testing.T) {
	require.EqualValues(t, 0x31C3, crc16("123456789"), "the check value of CRC-16/XMODEM")
	require.Equal(t, []Slot{{7481, "{69486}", 0}, {12942, "{15368}", 1}, {2019, "{19088}", 2}}, []Slot{SlotOf("lock:", 0, 3), SlotOf("lock:", 1, 3), SlotOf("lock:", 2, 3)})
	require.Equal(t, SlotOf("lock:", 0, 1), SlotOf("lock:", 0, 5), "pools with different numbers of votes meet in the first slot")
}

func TestEverySlotHasATag(t *testing.T) {
	tagged := map[int]bool{}
	for n := range 110_000 {
		tagged[int(crc16(strconv.Itoa(n)))%Slots] = true
	}
	require.Len(t, tagged, Slots)
}

func TestOnlyTheSlotsOwnTagLeavesAWakeUp(t *testing.T) {
	slot := Slot{Tag: "{7}"}
	require.Equal(t, "to from {7}a b {7}c", slot.Untag("to from {7}{7}a b {7}c"))
	require.Equal(t, "to  a", slot.Untag("to  {7}a"))
	require.Equal(t, "to from {7}a", Slot{}.Untag("to from {7}a"))
}

func TestASlotsScriptPublishesOnlyToItsShard(t *testing.T) {
	source := Slot{Tag: "{7}"}.LockScript().Source
	require.Contains(t, source, "'SPUBLISH'")
	require.NotContains(t, source, "'PUBLISH'")
}
