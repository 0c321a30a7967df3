package locktest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

func failsWith(err error) target {
	return func(context.Context, string, string) (net.Conn, error) { return nil, err }
}

// repliesWith is a server that has one error for every command.
func repliesWith(text string) target {
	return func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			for in := make([]byte, 1<<16); ; {
				n, err := far.Read(in)
				if err != nil {
					return
				}
				commands := 1 + strings.Count(string(in[:n]), "\r\n*")
				_, _ = io.WriteString(far, strings.Repeat("-"+text+"\r\n", commands))
			}
		}()
		return near, nil
	}
}

func TestAnOutageIsReportedAgainIfItsCauseTurnsIntoOneThatLasts(t *testing.T) {
	causes := map[string]struct {
		dial  target
		words string // of the second report; empty if there is none
	}{
		"another password": {repliesWith(wrongPassword), "WRONGPASS|refuses the login"},
		"a first password": {repliesWith("NOAUTH Authentication required."), "NOAUTH|refuses the login"},
		"protected mode":   {repliesWith("DENIED Redis is running in protected mode."), "DENIED"},
		"another CA":       {failsWith(&tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}), "unknown authority"},
		"loading":          {repliesWith("LOADING Redis is loading the dataset in memory"), ""},
		"dropped packets":  {peer.LoseSYN, ""},
	}
	for _, kind := range []string{"plain", "cluster", "Sentinel URL"} {
		for name, cause := range causes {
			runInBubble(t, kind+"/"+name, func(t *testing.T) {
				ps, k := blankPeers(t, 1), clientKinds[kind]
				addr, healthy := ps[0].Name, target(ps[0].Dial)
				if k.inCluster {
					c := newShards(t, 3, 1)
					ps, addr, healthy = c.peers(), c.Addrs()[0], c.Dial
				}
				var way atomic.Pointer[target]
				way.Store(&healthy)
				options := k.options(addr)
				fields{"Password": "secret", "Dialer": func(ctx context.Context, network, addr string) (net.Conn, error) {
					if addr == sentinelAddr && way.Load() == &healthy {
						return peer.DialSentinel(ctx, func() peer.Sentinel { return peer.Sentinel{Master: ps[0].Name} })
					}
					return (*way.Load())(ctx, network, addr)
				}}.set(options)
				var events scenario.Recorder
				p, err := k.pool(t, options, WithBestEffort(), WithLogger(nil), WithObserver(events.Observer()))
				require.NoError(t, err)
				t.Cleanup(func() { _ = p.Close() })
				warm(t, p)
				turnTo := func(next *target) {
					way.Store(next)
					ps.cut()
					for range 10 {
						_ = unlocked(p.TryLock(bg, "a"))
						time.Sleep(time.Second)
					}
				}

				refused := failsWith(syscall.ECONNREFUSED)
				for range 2 { // as in a crash loop
					turnTo(&refused)
					turnTo(&cause.dial)
				}
				lost := events.Of("node_lost")
				require.ErrorContains(t, lost[0].Err, "refused")
				if cause.words == "" {
					require.Len(t, lost, 1, "a cause that passes is reported")
				} else {
					require.Len(t, lost, 2, "a cause that lasts is not reported once")
					require.Regexp(t, cause.words, lost[1].Err)
					require.NotContains(t, lost[1].Err.Error(), "secret")
				}
				turnTo(&healthy)
				require.Len(t, events.Of("node_back"), 1)
			})
		}
	}
}
