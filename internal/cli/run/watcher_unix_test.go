//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package run

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// A redlock that was stopped meanwhile may still renew its lock, and has only this report.
func TestTheWatcherReportsThatItHasKilledLeftovers(t *testing.T) {
	script := command{path: "/bin/sh", args: []string{"sh", "-c", "sleep 60 &"}, env: os.Environ()}
	ch, err := start(script, func() time.Time { return time.Now().Add(time.Minute) })
	require.NoError(t, err)
	require.Equal(t, childEvent{Stage: commandExited}, <-ch.events)
	ch.setKillTime(time.Now())
	require.Equal(t, childEvent{Stage: jobEnded, Overdue: true}, <-ch.events, "the job would pass for a success")
}

func TestAJobThatIsStoppedAndContinuedFinishes(t *testing.T) {
	script := command{path: "/bin/sh", args: []string{"sh", "-c", "kill -STOP $$; exit 7"}, env: os.Environ()}
	ch, err := start(script, func() time.Time { return time.Now().Add(time.Minute) })
	require.NoError(t, err)
	require.Equal(t, childEvent{Stopped: unix.SIGSTOP}, <-ch.events)
	require.NoError(t, ch.resume())
	require.Equal(t, childEvent{Stage: jobEnded, Status: status{Code: 7}}, <-ch.events)
}

func TestTheWatcherGivesUpOnlyAfterRedlockHasEndedAndKillHasHadItsTime(t *testing.T) {
	for redlockLasts, want := range map[time.Duration]time.Duration{0: killTimeout, time.Minute: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			times := make(chan time.Duration)
			go func() {
				times <- time.Hour // a late renewal
				time.Sleep(redlockLasts)
				close(times)
			}()
			var lastKill time.Time
			began := time.Now()
			repeatKill(func() error { lastKill = time.Now(); return unix.EPERM }, times)
			require.WithinDuration(t, began.Add(want), lastKill, killInterval, "the last KILL")
		})
	}
}

func TestARefusedSignalIsBelievedOnlyOnceZombiesWouldBeGone(t *testing.T) {
	for refusesFor, want := range map[time.Duration]error{time.Second / 2: unix.ESRCH, time.Hour: unix.EPERM} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			kill := func(int, unix.Signal) error {
				if time.Since(began) < refusesFor {
					return unix.EPERM
				}
				return unix.ESRCH
			}
			require.Equal(t, unix.EPERM, killGroup(kill, 2, 0, time.Second), "a poll has waited")
			require.Equal(t, want, killGroup(kill, 2, unix.SIGTERM, time.Second))
			require.Equal(t, min(refusesFor, time.Second), time.Since(began))
		})
	}
}
