package locktest

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// clientLog is what go-redis writes to stderr by itself. It cannot be asked for the logger that it
// had.
type clientLog struct {
	mu   sync.Mutex // guards text
	text []byte
}

func (l *clientLog) Printf(_ context.Context, format string, v ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = fmt.Appendf(l.text, format+"\n", v...)
	fmt.Fprintf(os.Stderr, format+"\n", v...)
}

func login(user, password string) func(int) redis.Options {
	return func(int) redis.Options { return redis.Options{Username: user, Password: password} }
}

func TestNothingThatIsPrintedShowsAPassword(t *testing.T) {
	const secret = "s3cr3t"
	var client clientLog
	redis.SetLogger(&client)
	bubble(t, func(t *testing.T) {
		// 1. Five nodes; one of them refuses the password, and quotes it.
		ps := NewPeers(t, 5)
		ps[4].Errs["hello"], ps[4].Errs["auth"] = "ERR unknown command 'hello', with args beginning with: '2' 'auth' 'joe' '"+secret+"' ", "WRONGPASS "+secret
		var log bytes.Buffer
		var seen, events []any
		note := func(e Event) { events = append(events, e) } // read behind synctest.Wait
		p := dialedBy(t, ps, login("joe", secret), WithTTL(time.Second),
			WithLogger(slog.New(slog.NewJSONHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))),
			WithObserver(Observer{Acquired: note, Denied: note, Renewed: note, Degraded: note, Lost: note, NodeLost: note, UndoPending: note}))
		l := mustTryLock(t, p, "a")
		_, held := p.TryLock(bg, "a")
		time.Sleep(2 * time.Second)
		seen = append(seen, p, l, p.Stats(), p.Stats().Nodes[4], held)
		ps.freeze()
		time.Sleep(2 * time.Second)
		seen = append(seen, l, l.Err(), context.Cause(l.Context()))
		_, failed := p.TryLock(bg, "b")
		seen = append(seen, failed)
		for _, n := range failed.(*QuorumError).Nodes {
			seen = append(seen, n, n.Err)
		}
		ps.thaw()
		_ = p.Close()

		// 2. Printed in whatever way, none of what the caller is given shows it.
		synctest.Wait()
		require.NotEmpty(t, events)
		for _, each := range append(seen, events...) {
			encoded, _ := json.Marshal(each)
			for _, text := range []string{fmt.Sprintf("%v", each), fmt.Sprintf("%+v", each), fmt.Sprintf("%#v", each), fmt.Sprintf("%s", each), string(encoded)} {
				require.NotContains(t, text, secret, "%T", each)
			}
		}
		require.NotContains(t, log.String(), secret)
		require.Contains(t, log.String(), "WRONGPASS ***")
	})
	require.NotContains(t, string(client.text), secret)
}

func TestNoErrorShowsAPassword(t *testing.T) {
	const secret = "s3cr3t"
	for _, u := range []string{
		"redis://user:" + secret + "@host:port", "redis://:" + secret + "@[::1", "redis://:" + secret + "%zz@host",
		"http://user:" + secret + "@host", secret, "redis://:" + secret + "@host/db", "redis://:" + secret + "@host/1/2",
		"redis://:" + secret + "#x@host", "redis://:" + secret + "@host?password=" + secret, "unix://:" + secret + "@",
		"redis://user:" + secret + " @host", "redis://:" + secret + "@host?db=" + secret, secret + ":" + secret, "rediss://:" + secret + "\x7f@host",
	} {
		_, err := Open([]string{u})
		require.Error(t, err, u)
		require.NotContains(t, err.Error(), secret)
		require.Contains(t, err.Error(), "node 1 of 1")
	}

	onPeers(t, 1, func(t *testing.T, ps Peers) {
		ps[0].Errs["hello"], ps[0].Errs["auth"] = "ERR unknown command", "WRONGPASS invalid username-password pair or user is disabled."
		var log bytes.Buffer
		p := dialedBy(t, ps, login("u", secret), WithLogger(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))))
		_, err := p.TryLock(bg, "a")
		require.ErrorContains(t, err, "WRONGPASS")
		require.NoError(t, p.Close())
		for _, s := range []string{err.Error(), fmt.Sprintf("%+v %#v", err, err), log.String(), fmt.Sprintf("%+v", p.Stats())} {
			require.NotContains(t, s, secret)
		}
		require.Contains(t, log.String(), "WRONGPASS")
	})
}

func TestAServerThatQuotesItsArgumentsShowsNoPassword(t *testing.T) {
	const secret = "s3cr3t"
	for _, said := range []string{
		"ERR unknown command 'auth', with args beginning with: '" + secret + "' ", "ERR wrong password " + secret, "ERR user joe has no " + secret,
	} {
		onPeers(t, 1, func(t *testing.T, ps Peers) {
			ps[0].Errs["hello"], ps[0].Errs["auth"] = "ERR unknown command 'HELLO', with args beginning with: '2' 'auth' '"+secret+"' ", said
			p := dialedBy(t, ps, login("joe", secret))
			_, err := p.TryLock(bg, "a")
			require.ErrorIs(t, err, ErrNoQuorum)
			for _, s := range []string{err.Error(), fmt.Sprintf("%+v", p.Stats())} {
				require.NotContains(t, s, secret)
				require.NotContains(t, s, "joe")
			}
		})
	}
}

// The password of a provider is as secret as one in the options.
func TestNoErrorShowsAPasswordOfAProvider(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		secret := rand.Text()
		ps[0].Errs["hello"] = "ERR unknown command"
		ps[0].Errs["auth"] = "ERR wrong: " + secret
		p := dialedBy(t, ps, func(int) redis.Options {
			return redis.Options{CredentialsProvider: func() (string, string) { return "joe", secret }}
		}, WithLogger(nil))
		_, err := p.TryLock(bg, "a")
		require.ErrorContains(t, err, "ERR wrong")
		require.NotContains(t, err.Error(), secret)
	})
}
