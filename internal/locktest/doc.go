// Package locktest tests package redlock through its public API, on fake servers and in virtual
// time: a file for each feature.
//
// # Helpers
//
// A helper of one feature is in that feature's files. Those that features share are in
// helpers_<topic>_test.go:
//
//	setup       the documented timings, and the ways to run a test in virtual time
//	peers       fake servers, their faults, and counts of their keys and requests
//	pools       pools and their options
//	calls       single calls, their options, and work to do under a lock
//	callers     callers that wait, compete or lock in a loop
//	votes       markers, fence counters, and which nodes vote
//	network     dialers, name resolution and network faults
//	clients     kinds of go-redis clients, and Sentinels
//	topologies  masters with replicas, and clusters
//	costs       measurements of a pool's memory and log
//
// # Index of faults
//
// Each entry has a fault, what the caller sees of it, and one test, whose neighbours cover the
// variants. Tests that need real servers, a database or the command are in other packages.
//
//   - Any outage, of any length: calls keep their time limits (TestEveryOutageKeepsEveryLimit).
//   - A minority hangs: no effect (TestAHungMinorityCostsNothing).
//   - A majority stalls for less than 3 s: calls wait (TestAStallOfNeededNodesFailsNoCall).
//   - A server stalls under a fleet with TLS: it recovers (TestAFleetLetsAStalledServerRecover).
//   - A NAT forgets a connection: held locks stay (TestAShortLockOutlastsAForgottenConnection).
//   - A sidecar closes all connections: no effect (TestASidecarThatHangsUpForAMomentFailsNoCall).
//   - A majority hangs during an acquire: ErrNoQuorum; no key stays
//     (TestAFailedRoundOfAFrozenMajorityLeavesNothing).
//   - A majority hangs under a held lock: ErrLost by the deadline
//     (TestAFrozenMajorityIsALossByTheDeadline).
//   - A majority hangs after the work: Do returns nil
//     (TestWorkThatIsDoneStaysDoneWhenAMajorityFallsSilent).
//   - No node answers Unlock: ErrNotReleased; retried in the background
//     (TestUnlockIsBoundedAndFinishedLater).
//   - An acquire is cancelled: it returns at once; grants are undone
//     (TestACancelledAcquireIsBackAtOnceAndUndone).
//   - A request is applied late: no effect (TestARequestThatLandsLateIsUndone).
//   - A connection breaks under several pipelines: no effect
//     (TestACutSendsTheUnansweredTailAgainInItsOrder).
//   - A script flush between an acquire and its release: no effect; no key stays
//     (TestARefusedAcquireIsNotSentAgainBehindItsRelease).
//   - Thousands of callers on distant nodes: held locks stay
//     (TestFiveThousandCallersAt160msCostNoHeldLock).
//   - A reply is lost: no effect (TestALostReplyCountsAsOurs).
//   - A renewal is answered after the deadline: ErrLost
//     (TestARenewalCountedAfterTheDeadlineIsNone).
//   - A majority loses the key: ErrLost at the next renewal
//     (TestKeysGoneOnAMajorityAreALossAtTheNextRenewal).
//   - A loss since the last renewal: ErrLost from Unlock (TestUnlockFindsALossSinceTheLastRenewal).
//   - The holder is paused past its TTL: Valid is false at once
//     (TestAHolderFrozenPastItsTTLKnowsAtTheFirstCall).
//   - A paused holder writes: the store rejects it
//     (TestAStoreThatChecksTheFenceRefusesTheOldHolder).
//   - The client's machine is suspended: a loss on resume
//     (TestASuspendedMachineLosesItsLocksWithinATick).
//   - The client's clocks stand still: held locks end earlier
//     (TestOurOwnPauseMarksNobodyAndShortensOurLocks).
//   - A node's clock steps: it loses its vote (TestAStepCostsItsNodeTheVoteAtEveryDistance).
//   - A node restarts empty: it loses its vote (TestAServerThatForgotLetsNoRivalIn).
//   - A node restarts from an old snapshot: it loses its vote (TestAnOldSnapshotIsSeenByItsMarker).
//   - A paced rolling restart: no effect (TestARollingRestartPacedByTheProbeFailsNoCall).
//   - An unpaced one: held locks stay (TestAnUnpacedRollingRestartLosesNoLock).
//   - All servers restart under run -n once a minute: one run is refused
//     (TestScheduledRunsOutlastARestartOfAllServers).
//   - A name does not resolve, hangs, or leads to a wrong server: no effect
//     (TestAWrongNameCostsOneVoteAndHeals).
//   - A move to other servers and back: one owner, rising tokens
//     (TestAMoveAndItsRollbackKeepOneOwnerAndRisingFences).
//   - Clients list different addresses for one node: one owner; that node has no vote
//     (TestTwoServersOfOneSeatNeverBothVote).
//   - A roster is damaged: that server waits once (TestAnUnreadableRosterCostsOneWait).
//   - A master is replaced, but never demoted: one owner
//     (TestEveryKindOfNodeLeavesAMasterThatWasNotDemoted).
//   - The nearest Sentinel is stale: one owner (TestANearStaleSentinelMakesNoSecondOwner).
//   - A reader's renewal overtakes its acquire: no key stays
//     (TestAReaderIsReleasedWhereItsAcquireWasDeniedAfterItsRenewal).
//   - A failover: one owner (TestFailoverNeverMakesTwoOwners).
//   - A stale master wakes: it has no vote (TestAnOldMasterThatWakesMakesNoSecondOwner).
//   - A failover loses the fence counters: tokens still increase
//     (TestFencesRiseOverAFailoverOfTheOnlyNode).
//   - A replica, cluster node or evicting server: it has no vote
//     (TestServersThatMustNotVoteAreRefused).
//   - A shard's master is lost, with three votes: no effect (TestThreeVotesMaskTheLossOfAMaster).
//   - A slot's migration is abandoned: it loses its vote
//     (TestAnAbandonedMigrationThatAnInspectionSawCostsTheVote).
//   - A Sentinel is frozen: a lock within 20 s (TestAFrozenSentinelKeepsNoClientFromItsMaster).
//   - A dialer or credentials provider hangs: it is called again
//     (TestACallbackThatHangsIsCalledAgain).
//   - A deploy extends the node list: ErrSettings (TestAListThatGrewIsRefusedAndWritesNothing).
//   - OOM, MISCONF, READONLY: that node's error (TestServerErrorsAreThatNodesReasonAndNoStorm).
//   - Malformed replies: that vote does not count (TestNoReplyMakesAPanic).
//   - Foreign data under a lock's key: WRONGTYPE; the data stays
//     (TestForeignDataIsReportedAndUntouched).
//   - A wake-up is lost: up to a second of delay (TestALostMessageCostsOnePollNotATTL).
//   - Readers keep arriving: the writer does not starve
//     (TestAWriterIsNotKeptOutByReadersThatComeAndGo).
//   - The process is throttled: calls are slow, but succeed if the dial and its TLS handshake fit
//     into DialTimeout (TestAnAnswerThatHasArrivedIsNoTimeout).
//   - A request that shortens a lease is applied late: the deadline stays within the keys' expiry
//     (TestARequestThatIsAppliedLateDoesNotUndercutExtendFor).
//   - A handoff is delivered twice: ErrHandoffSpent (TestALockIsHandedOverOnce).
//   - A nested call under a lost lock: ErrLost (TestACallWithinALostLockGetsNoNewOne).
//   - Close under running work: rivals wait (TestCloseReleasesNothingUnderRunningWork).
//   - A caller hangs up during COMMIT: no overdraft
//     (TestACallerWhoHangsUpDuringACommitDoesNotOverdraw).
//   - Work is interrupted: rivals wait for a lock delay (TestTheLockDelayFollowsTheWork).
//   - An owner freezes inside its transaction: later owners go on within a TTL
//     (TestLaterOwnersGoOnWithinATTLOfAFreeze).
//   - The answer to COMMIT is lost: ErrCommitUnknown; the next Tx sees the outcome
//     (TestTheNextTxSettlesAnUnknownCommit).
//   - A former owner begins a transaction: ErrStale
//     (TestAFormerOwnerIsRefusedOnceALaterOneHasRead).
//   - More calls come than a resource can serve: those that fit are served in time
//     (TestABusyResourceServesTheCallsThatFit).
//   - A leader is cut off: its context ends 5 s before the deadline
//     (TestALeaderHasTimeToStopBeforeTheNextOneBegins).
//   - A job's hold is as long as its period: each period runs once
//     (TestAHoldAsLongAsThePeriodRunsEachPeriod).
//   - A job with WithOnce crashes: no host repeats it (TestAJobRunsOnceHoweverItEnds).
//   - A restart would forget the hold of WithOnce: the call is refused
//     (TestWithOnceNeedsAMajorityThatKeepsItsKeys).
//   - The only master is cut off, and lacks min-replicas-to-write: it counts for F at most
//     (TestAStockMasterThatIsCutOffCountsForFAtMost).
//   - A logger or observer panics: a warning
//     (TestAPanicOfAnObserverOrLoggerIsToldOnceAndHarmsNobody).
//   - redlock run is killed: the job is killed (TestTheWholeJobAndNothingElseEnds).
//   - redlock run --once is killed or cut off: no host repeats the job
//     (TestOnceSurvivesEveryEndOfRedlock).
//   - redlock gets TERM while a worker has a task: the task finishes
//     (TestByDefaultOnlyIntReachesTheWorkers).
//   - A reload signal goes to lead on all hosts: only the leader's command gets it
//     (TestAReloadSignalOnAllHostsHarmsNothing).
//   - A run hangs, and later ones have -E 0: 117 (TestASkippedRunFailsIfTheHolderIsOverdue).
//   - Restarts of five real nodes in turn, without a pause: no held lock is lost
//     (TestAnUnpacedRollingRestartLosesNoLock).
package locktest
