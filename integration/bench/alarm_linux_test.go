package bench

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// newAlarm returns a precise sleep for one goroutine. On Linux, an idle Go process waits for its
// timers in whole milliseconds, so time.Sleep is up to 1 ms late. A timerfd wakes it on time.
func newAlarm(b testing.TB) (sleepUntil func(time.Time)) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	require.NoError(b, err)
	timer := os.NewFile(uintptr(fd), "timerfd")
	b.Cleanup(func() { _ = timer.Close() })
	var expirations [8]byte
	return func(t time.Time) {
		d := time.Until(t)
		if d <= 0 {
			return
		}
		err := unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil)
		if err == nil {
			_, err = timer.Read(expirations[:])
		}
		if err != nil {
			b.Errorf("timerfd: %v", err)
		}
	}
}
