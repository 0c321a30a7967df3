package sim

import (
	"bufio"
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPipelineIsOnePacketEvenIfItsWritesEndWithACommand(t *testing.T) {
	command := []byte("*1\r\n$6\r\ndbsize\r\n")
	require.Zero(t, fullBuffer%len(command))
	each := fullBuffer / len(command)
	near, far := newPipe()
	defer far.Close()
	go func() {
		for range 3 {
			_, _ = near.Write(bytes.Repeat(command, each))
		}
		_, _ = near.Read(make([]byte, 1))
	}()
	packet, err := readPacket(bufio.NewReader(far), far)
	require.NoError(t, err)
	require.Equal(t, 3*each, len(packet))
}
