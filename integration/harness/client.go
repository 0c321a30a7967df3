package harness

import (
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// Client is a pool in the harness's own process. Take its locks through the recorder.
type Client struct {
	*redlocktest.Recorder
	Pool *redlock.Pool
	// Close gives back the client's locks; those that a node does not confirm expire. It may be
	// called again.
	Close func()

	w *World
}

// Open returns a client with the site's settings, for these URLs. It is closed at the end of the
// run.
func (w *World) Open(name string, urls []string, opts ...redlock.Option) *Client {
	return w.newClient(name, nil, func(common []redlock.Option) (*redlock.Pool, error) {
		return redlock.Open(urls, append(common, opts...)...)
	})
}

// Attach is Open for connections of the caller's making. They are closed with the client.
func (w *World) Attach(name string, conns []redis.UniversalClient, opts ...redlock.Option) *Client {
	return w.newClient(name, conns, func(common []redlock.Option) (*redlock.Pool, error) {
		return redlock.NewUniversal(conns, append(common, opts...)...)
	})
}

func (w *World) newClient(name string, conns []redis.UniversalClient, open func([]redlock.Option) (*redlock.Pool, error)) *Client {
	rec := w.History.Client(name)
	pool, err := open(append(w.Options(),
		redlock.WithLabel(name), redlock.WithObserver(rec.Observer()), redlock.WithLogger(nil)))
	require.NoError(w.T, err)
	c := &Client{rec, pool, sync.OnceFunc(func() {
		err := rec.Close(pool)
		if err != nil || slices.ContainsFunc(pool.Stats().Nodes, func(n redlock.NodeStats) bool { return n.UndoPending > 0 }) {
			rec.Add(redlocktest.Record{Kind: redlocktest.NodeEvent, Text: judge.ClosedUnconfirmed})
		}
		for _, conn := range conns {
			_ = conn.Close()
		}
	}), w}
	w.T.Cleanup(c.Close)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.clients, w.notes.InProcess = append(w.clients, c), append(w.notes.InProcess, name)
	return c
}
