//go:build linux

package network

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	shortOutage = 30 * time.Second
	longOutage  = 45 * time.Second // the locks from before it expire
)

var (
	// PauseWrites lets the faulty servers answer handshakes and reads, but no writes.
	PauseWrites = outageOfServers("pause-writes", pause("WRITE"))
	// PauseAll lets the faulty servers accept connections, but answer nothing.
	PauseAll = outageOfServers("pause-all", pause("ALL"))
	// ProxySwallows has a proxy before each faulty server accept connections, and pass nothing on.
	ProxySwallows = outageOfServers("proxy-swallows", behindProxies(swallowing))
	// ProxyHangsUp has a proxy before each faulty server close all connections, new ones at once.
	ProxyHangsUp = outageOfServers("proxy-hangs-up", behindProxies(hangingUp))

	// PausedProgram pauses the writes of five servers, under the README's first program.
	PausedProgram = Event{
		Name:      "pause-readme-program",
		play:      underCallers(readmeProgram, longOutage, pause("WRITE")),
		needs:     func(s Setup) bool { return s.Servers == 5 && s.BestEffort },
		OfServers: true,
	}
	// PausedPayments pauses the writes of five servers, under the README's payments.
	PausedPayments = Event{
		Name:      "pause-readme-payment",
		play:      underCallers(readmePayment, longOutage, pause("WRITE")),
		needs:     func(s Setup) bool { return s.Servers == 5 && !s.BestEffort },
		OfServers: true,
	}
)

// fault prepares a site before its pools connect. The returned function begins an outage of the
// faulty servers, and returns at its end, a time of the event.
type fault func(*testing.T, *site) (until func(end time.Duration))

func outageOfServers(name string, f fault) Event {
	return Event{
		Name:      name,
		play:      underCallers(tryLockOrLock, shortOutage, f),
		needs:     func(s Setup) bool { return s.Servers <= 3 },
		OfServers: true,
	}
}

func pause(mode string) fault {
	return func(t *testing.T, s *site) func(time.Duration) {
		return func(end time.Duration) {
			for _, c := range s.clients[:s.Faulty] {
				// The servers end the pause themselves: one of all commands would hold up UNPAUSE.
				ms := (end - time.Since(s.began)).Milliseconds() + 1
				require.NoError(t, c.Do(t.Context(), "client", "pause", ms, mode).Err())
			}
			s.noteDelay(calm)
			s.sleepUntil(end)
		}
	}
}

func behindProxies(broken proxyMode) fault {
	return func(t *testing.T, s *site) func(time.Duration) {
		proxies := make([]*proxy, s.Faulty)
		for i := range proxies {
			proxies[i], s.ports[i] = startProxy(t, net.JoinHostPort("127.0.0.1", s.ports[i]))
		}
		switchAt := func(at time.Duration, mode proxyMode) {
			s.sleepUntil(at)
			for _, p := range proxies {
				p.switchTo(mode)
			}
			s.noteDelay(at)
		}
		return func(end time.Duration) {
			switchAt(calm, broken)
			switchAt(end, forwarding)
		}
	}
}
