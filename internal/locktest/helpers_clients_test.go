package locktest

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/hook"
	"github.com/redlock/redlock/internal/resp"
	targets "github.com/redlock/redlock/internal/target"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

const sentinelAddr, masterName = "10.9.0.1:26379", "locks"

// clientKind is a way to describe a server to a pool.
type clientKind struct {
	options   func(addr string) any // a pointer to them
	inCluster bool
	replaced  bool                                                  // each connection gets another client, in a wrapper
	client    func(t *testing.T, options any) redis.UniversalClient // nil for the URL of Sentinels
}

func (k clientKind) pool(t *testing.T, options any, opts ...Option) (*Pool, error) {
	if k.client == nil {
		nodes, err := targets.FromURLs([]targets.URL{{Sentinel: options.(*redis.FailoverOptions)}}, "lock:", 0)
		require.NoError(t, err)
		return hook.Library.NewPool(nodes, opts...)
	}
	if !k.replaced {
		return NewUniversal([]redis.UniversalClient{k.client(t, options)}, opts...)
	}
	return NewFunc([]ClientFunc{func(context.Context) (redis.UniversalClient, error) {
		// A ClusterClient keeps the pointer, and writes to it.
		fresh := reflect.New(reflect.TypeOf(options).Elem())
		fresh.Elem().Set(reflect.ValueOf(options).Elem())
		return struct{ redis.UniversalClient }{k.client(t, fresh.Interface())}, nil
	}}, opts...)
}

func failoverOptions(string) any {
	return &redis.FailoverOptions{MasterName: masterName, SentinelAddrs: []string{sentinelAddr}}
}

func closedAtTheEnd(t *testing.T, c redis.UniversalClient) redis.UniversalClient {
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func clusterClient(t *testing.T, o any) redis.UniversalClient {
	return closedAtTheEnd(t, redis.NewClusterClient(o.(*redis.ClusterOptions)))
}

var clientKinds = map[string]clientKind{
	"plain": {
		options: func(addr string) any {
			return &redis.Options{Addr: addr, MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}}
		},
		client: func(t *testing.T, o any) redis.UniversalClient {
			return closedAtTheEnd(t, redis.NewClient(o.(*redis.Options)))
		},
	},
	"failover": {options: failoverOptions, client: func(t *testing.T, o any) redis.UniversalClient {
		return closedAtTheEnd(t, redis.NewFailoverClient(o.(*redis.FailoverOptions)))
	}},
	"our failover": {options: failoverOptions, client: func(t *testing.T, o any) redis.UniversalClient {
		return closedAtTheEnd(t, NewFailoverClient(o.(*redis.FailoverOptions)))
	}},
	"Sentinel URL": {options: failoverOptions},
	"cluster":      {options: func(addr string) any { return &redis.ClusterOptions{Addrs: []string{addr}} }, inCluster: true, client: clusterClient},
	"ClusterSlots": {client: clusterClient, options: func(addr string) any {
		return &redis.ClusterOptions{ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: peer.Slots - 1, Nodes: []redis.ClusterNode{{Addr: addr}}}}, nil
		}}
	}},
}

type fields map[string]any

// set sets those of the fields that options has.
func (fs fields) set(options any) {
	for name, value := range fs {
		if f := reflect.ValueOf(options).Elem().FieldByName(name); f.IsValid() {
			f.Set(reflect.ValueOf(value))
		}
	}
}

// serveSentinel names a master to all who ask.
func serveSentinel(c net.Conn, master string) {
	defer c.Close()
	host, port, _ := net.SplitHostPort(master)
	for in := bufio.NewReader(c); ; {
		args, err := resp.ReadCommand(in)
		if err != nil {
			return
		}
		reply := "+OK\r\n"
		switch {
		case slices.Contains(args, "get-master-addr-by-name") && slices.Contains(args, masterName):
			reply = string(resp.AppendCommand(nil, host, port))
		case args[0] == "sentinel":
			reply = "*0\r\n"
		case args[0] == "hello", args[0] == "client" && args[1] == "setinfo":
			reply = "-ERR unknown command\r\n"
		case args[0] == "subscribe":
			continue
		}
		_, _ = io.WriteString(c, reply)
	}
}

// traffic is what a pool has done to connect.
type traffic struct {
	mu                   sync.Mutex // guards the fields below
	toMaster, toSentinel []string   // by connection: the dialer's arguments, and what was sent
}

type recorded struct {
	net.Conn
	note func(string)
}

func (c recorded) Write(p []byte) (int, error) {
	c.note(string(p))
	return c.Conn.Write(p)
}

// connect lets a pool connect by options with these fields. It returns what the master's connection
// for requests and the Sentinel have got.
func (k clientKind) connect(t *testing.T, fs fields) (toMaster, toSentinel string) {
	x := NewPeer(t, 0)
	addr, dial, servers := x.Name, x.Dial, Peers{x}
	if k.inCluster {
		c := peer.NewCluster(1, 3, 0)
		t.Cleanup(c.Stop)
		addr, dial, servers = c.Addrs()[0], c.Dial, nil
		for _, m := range c.Members {
			servers = append(servers, m.Faulty)
		}
	}
	for _, s := range servers {
		s.Do(func() { s.Raw["select"], s.Raw["client"] = "+OK\r\n", "+OK\r\n" })
	}
	var seen traffic
	options := k.options(addr)
	fs.set(options)
	fields{"Dialer": func(ctx context.Context, network, to string) (nc net.Conn, err error) {
		log := &seen.toMaster
		if to == sentinelAddr {
			var far net.Conn
			nc, far = net.Pipe()
			log = &seen.toSentinel
			go serveSentinel(far, addr)
		} else if !k.inCluster && to != addr {
			return nil, errors.New("no route to " + to)
		} else if nc, err = dial(ctx, network, to); err != nil {
			return nil, err
		}
		deadline, _ := ctx.Deadline()
		seen.mu.Lock()
		defer seen.mu.Unlock()
		i := len(*log)
		*log = append(*log, "by "+network+" within "+time.Until(deadline).Round(time.Second).String()+"\n")
		return recorded{nc, func(text string) {
			seen.mu.Lock()
			defer seen.mu.Unlock()
			(*log)[i] += text
		}}, nil
	}}.set(options)

	p, err := k.pool(t, options, WithLogger(nil))
	require.NoError(t, err)
	defer p.Close()
	_, err = lockWithin(p, 2*time.Minute)
	require.NoError(t, err)
	require.Zero(t, p.Stats().Nodes[0].Reconnects)
	synctest.Wait()
	seen.mu.Lock()
	defer seen.mu.Unlock()
	i := slices.IndexFunc(seen.toMaster, func(sent string) bool { return strings.Contains(sent, "evalsha") })
	toMaster, _, _ = strings.Cut(seen.toMaster[i], "$6\r\nscript\r\n")
	return toMaster, strings.Join(seen.toSentinel, "")
}

const virtualIP = "10.9.9.9:6379"

var threeSentinels = []string{"10.9.0.1:26379", "10.9.0.2:26379", "10.9.0.3:26379"}

// splitBrain is one client's network, in which a master is replaced but never demoted.
type splitBrain struct {
	old, next *peer.Faulty

	mu        sync.Mutex // guards the fields below
	master    *peer.Faulty
	sentinels [3]peer.Sentinel
	failing   int // so many dials of next will fail
}

func newSplitBrain(ps Peers) *splitBrain {
	ps[1].Flush()
	s := peer.Sentinel{Master: ps[0].Name}
	return &splitBrain{old: ps[0], next: ps[1], master: ps[0], sentinels: [3]peer.Sentinel{s, s, s}}
}

func (b *splitBrain) do(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

// promote makes everything lead to the next master, except for what mishap changes.
func (b *splitBrain) promote(mishap func(*splitBrain)) {
	b.do(func() {
		s := peer.Sentinel{Master: b.next.Name, Epoch: 1}
		b.master, b.sentinels = b.next, [3]peer.Sentinel{s, s, s}
		mishap(b)
	})
}

func (b *splitBrain) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if i := slices.Index(threeSentinels, addr); i >= 0 {
		return peer.DialSentinel(ctx, func() (s peer.Sentinel) {
			b.do(func() { s = b.sentinels[i] })
			return s
		})
	}
	var to *peer.Faulty
	b.do(func() {
		to = map[string]*peer.Faulty{b.old.Name: b.old, b.next.Name: b.next, virtualIP: b.master}[addr]
		if to == b.next && b.failing > 0 {
			to, b.failing = nil, b.failing-1
		}
	})
	if to == nil {
		return nil, errors.New("no route to " + addr)
	}
	return to.Dial(ctx, network, addr)
}

// pool returns a pool with one of the clientKinds.
func (b *splitBrain) pool(t *testing.T, kind string, opts ...Option) *Pool {
	options := clientKinds[kind].options(virtualIP)
	fields{"Dialer": b.dial, "ClusterSlots": func(context.Context) (spans []redis.ClusterSlot, _ error) {
		b.do(func() { spans = []redis.ClusterSlot{{Nodes: []redis.ClusterNode{{Addr: b.master.Name}}}} })
		return spans, nil
	}}.set(options)
	if kind != "failover" && kind != "replaced failover" { // go-redis would race on its own fields
		fields{"SentinelAddrs": threeSentinels}.set(options)
	}
	p, err := clientKinds[kind].pool(t, options, append(opts, WithLogger(nil))...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func (b *splitBrain) requireOneOwner(t *testing.T, p *Pool, mishap func(*splitBrain)) {
	l := mustLock(t, p)
	b.promote(mishap)
	rival := poolOf(t, []*redis.Options{{Addr: b.next.Name, Dialer: b.next.Dial}}, WithLogger(nil))
	var lastWrite time.Duration
	for start := time.Now(); time.Since(start) < guard+2*failover; time.Sleep(time.Second) {
		_, err := rival.TryLock(bg, "a")
		require.False(t, err == nil && l.Valid(), "two owners")
		if time.Since(start) < guard && unlocked(p.TryLock(bg, "b")) == nil {
			lastWrite = time.Since(start)
		}
	}
	require.Less(t, lastWrite, failover, "the old master has voted for too long")
	require.NoError(t, unlocked(rival.TryLock(bg, "c")))
}
