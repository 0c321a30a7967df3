package main

import "testing"

const forgotten = "a rival gets the vote of a node that forgot the lock"

func TestANodeThatVotesHasForgottenNothing(t *testing.T) {
	holds(t, "marker/safe")
	holds(t, "marker/safe/flushed")
	holdsNear(t, "marker/safe/late-writes")
	holdsNear(t, "marker/safe/long-guard")
	holdsNear(t, "marker/safe/long-failover")
}

func TestAFrozenMasterCountsOnlyAfterARecentProbe(t *testing.T) {
	holdsNear(t, "marker/safe/frozen")
	breaks(t, "marker/frozen/trusts-lag", forgotten)
	breaks(t, "marker/frozen/probes-once", forgotten)
	breaks(t, "marker/frozen/from-ack", forgotten)
}

func TestAMissingMarkerWasTakenForAFirstUse(t *testing.T) {
	breaks(t, "marker/first-use-at-once", forgotten)
}
func TestAnOldMasterWentOnAfterTheGuard(t *testing.T) { breaks(t, "marker/no-failover", forgotten) }
func TestARestartHidAPromotion(t *testing.T)          { breaks(t, "marker/seen-failover", forgotten) }
func TestHealingATickTooEarly(t *testing.T)           { breaks(t, "marker/heals-early", forgotten) }
func TestWatchingFromTheSendWasTooEarly(t *testing.T) { breaks(t, "marker/watch-from-send", forgotten) }
func TestAGuardOfEachClientMissedAFlush(t *testing.T) {
	breaks(t, "marker/guard-per-client", forgotten)
}
func TestAClockSetForwardEndedAGuard(t *testing.T) { breaks(t, "marker/wall-clock", forgotten) }
func TestAProcessPromotedAgainHadTheSameRun(t *testing.T) {
	breaks(t, "marker/process-is-run", forgotten)
}
func TestARunReadTooLongAgoTrustedOldData(t *testing.T) { breaks(t, "marker/stale-run", forgotten) }
func TestARepeatedNonceHidAFlush(t *testing.T)          { breaks(t, "marker/same-nonce", forgotten) }
func TestALateOverwriteHidAFlush(t *testing.T)          { breaks(t, "marker/overwrites", forgotten) }
func TestAWriteSentTwiceHidAFlush(t *testing.T)         { breaks(t, "marker/resends", forgotten) }

func TestInitTookAForgetfulNodeForAFreeOne(t *testing.T) { breaks(t, "marker/init/by-keys", forgotten) }
func TestInitDidNotWaitForTheOldMaster(t *testing.T)     { breaks(t, "marker/init/early", forgotten) }
func TestALateInitHidAFlush(t *testing.T)                { breaks(t, "marker/init/from-any", forgotten) }

// What the marker cannot show; docs/internals/rare-cases.md names it.
func TestTheMarkerDoesNotShowOldDataInTheSameRun(t *testing.T) {
	breaks(t, "marker/limit/rollback", forgotten)
}
