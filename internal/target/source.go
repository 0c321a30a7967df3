package target

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/sentinel"
)

// firstClientTimeout is how long FromFuncs waits.
const firstClientTimeout = 10 * time.Second

// FromFuncs is FromClients for functions that return a user's current client. It calls them all at
// once, since a client's kind decides the number of nodes, their keys and their names. A call that
// ignores its ctx is left behind.
func FromFuncs[F ~func(context.Context) (redis.UniversalClient, error)](funcs []F, prefix string, votes int) (all []Target, err error) {
	if i := slices.IndexFunc(funcs, func(f F) bool { return f == nil }); i >= 0 {
		return nil, reason.Format("client %d of %d: its ClientFunc is nil", i+1, len(funcs))
	}
	ctx, cancel := context.WithTimeout(context.Background(), firstClientTimeout)
	defer cancel()
	sources, done := make([]source, len(funcs)), make([]chan error, len(funcs))
	for i, f := range funcs {
		sources[i].ask, done[i] = f, make(chan error, 1)
		go func() {
			_, err := sources[i].current(ctx)
			done[i] <- err
		}()
	}
	for i := range sources {
		select {
		case err = <-done[i]:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			err = reason.Format("%v within %v", dial.ErrNoClient, firstClientTimeout)
		}
		if err != nil {
			return nil, reason.Format("client %d of %d: %v", i+1, len(funcs), err)
		}
		t := sources[i].target
		t.Current = sources[i].current
		if all, err = appendClient(all, t); err != nil {
			return nil, err
		}
	}
	return finish(all, prefix, votes)
}

// source gives the successive clients of one node.
type source struct {
	ask     func(context.Context) (redis.UniversalClient, error)
	masters sentinel.Connections // of all these clients

	mu     sync.Mutex // guards the fields below
	first  destination
	client goredis.Client // the latest that was accepted
	// target is that of client. It is kept, since it remembers a frozen Sentinel and the calls of
	// NewClient.
	target Target
}

// current implements dial.Route.Current.
func (s *source) current(ctx context.Context) (_ dial.Route, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = reason.Format("its ClientFunc panicked at %s: %v", reason.PanicSite(), s.redact(p))
		}
	}()
	wrapped, err := s.ask(ctx)
	if err != nil {
		return dial.Route{}, reason.Format("its ClientFunc failed: %v", s.redact(err))
	}
	c, err := goredis.Unwrap(wrapped)
	if err != nil {
		return dial.Route{}, reason.Format("its ClientFunc returned %v", err)
	}
	return s.accept(c)
}

// redact returns the text of an error or a panic without passwords.
func (s *source) redact(failure any) reason.Text {
	text := fmt.Sprint(failure)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.target.Options == nil {
		return reason.OfCallback(text)
	}
	return reason.OfCallback(text, s.target.Options.Password)
}

// accept returns the route of c, unless it leads elsewhere than the first client: the node's locks
// would be free there.
func (s *source) accept(c goredis.Client) (dial.Route, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c == s.client {
		return s.target.Route, nil
	}
	t, err := ofClient(c)
	if err != nil {
		return dial.Route{}, err
	}
	if to := destinationOf(t); s.client == (goredis.Client{}) {
		s.first = to
	} else if !to.matches(s.first) {
		return dial.Route{}, reason.Format("its ClientFunc returned a client of %v, but at first one of %v: to move locks, make a new pool", to, s.first)
	}
	t.Options = s.masters.Adopt(t.Options)
	s.client, s.target = c, t
	return t.Route, nil
}

// destination is where a client leads, as far as its options tell.
type destination struct {
	kind  clientKind
	names []string // an address, a master's name or a cluster's seeds; none if go-redis hides them
	db    int
}

// clientKind is how a client finds its server, in the words of messages.
type clientKind string

const (
	byAddress   clientKind = "the server"
	bySentinels clientKind = "the Sentinels' master"
	byFailover  clientKind = "a redis.NewFailoverClient's master"
	byCallback  clientKind = "the master that ClusterSlots names"
	bySeeds     clientKind = "the cluster"
)

func destinationOf(t Target) destination {
	o := t.Options
	switch master, polled := sentinel.MasterName(o); {
	case t.Cluster != nil:
		return destination{kind: bySeeds, names: t.Cluster.Seeds}
	case t.Finder != nil:
		return destination{kind: byCallback}
	case o.Addr == sentinel.FailoverAddr:
		return destination{kind: byFailover, db: o.DB}
	case polled:
		return destination{bySentinels, []string{master}, o.DB}
	}
	return destination{byAddress, []string{o.Addr}, o.DB}
}

// matches needs only one name in common, since a list of seeds may change.
func (d destination) matches(first destination) bool {
	sameName := len(d.names) == 0 || slices.ContainsFunc(d.names, func(name string) bool { return slices.Contains(first.names, name) })
	return d.kind == first.kind && d.db == first.db && sameName
}

func (d destination) String() string {
	// A URL may be in the place of an address.
	names := reason.OfCallback(strings.Join(d.names, ", "))
	return fmt.Sprintf("%s (database %d)", strings.TrimSpace(string(d.kind)+" "+string(names)), d.db)
}
