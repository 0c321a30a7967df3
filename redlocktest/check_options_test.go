package redlocktest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWithCauseWindow(t *testing.T) {
	h := historyOf(fault(5, text("cut")), healed(6, text("cut")), acquired(300, 290, "a", "1", 1, 400),
		event(400, Lost, "a", "1", until(400), text("no quorum")))
	require.Error(t, h.CheckHonest(0, WithCauseWindow(393*ms)))
	require.NoError(t, h.CheckHonest(0, WithCauseWindow(394*ms)))
}

func TestTheWindowForCausesEndsAtTheDeadline(t *testing.T) {
	h := historyOf(fault(5, text("cut")), healed(90, text("cut")), acquired(10, 0, "a", "1", 1, 100),
		event(900, Lost, "a", "1", until(100), text("no quorum")))
	require.NoError(t, h.CheckHonest(time.Second), "however late it was told")
}

func TestTheSlackIsExact(t *testing.T) {
	h := historyOf(acquired(300, 290, "a", "1", 1, 400), event(401, Lost, "a", "1", until(400), text(LeaseEnded)))
	require.NoError(t, h.CheckHonest(ms))
	require.Error(t, h.CheckHonest(ms-1))
	require.NoError(t, h.Check())
	require.Error(t, h.Check(withSlack(0)))
}

func TestTheFinalValueOfAStoreIsChecked(t *testing.T) {
	h := historyOf(wrote(1, 0, "1", 1, 1), wrote(3, 2, "1", 1, 2), unsureWrite(4, "1", 1))
	require.NoError(t, h.CheckStore(WithFinal("r", 2)))
	require.NoError(t, h.CheckStore(WithFinal("r", 3)), "the unknown one")
	require.NoError(t, h.CheckStore(WithFinal("other", 3)), "nobody recorded it")
	require.ErrorContains(t, h.CheckStore(WithFinal("r", 1)), "has 1 at the end")
	require.ErrorContains(t, h.CheckStore(WithFinal("r", 4)), "has 4 at the end")
}
