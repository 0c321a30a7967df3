package redlocktest

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// Node is an embedded Redis whose faults a test can choose. Clients reach it through a [Proxy].
// Methods that read or write data do not use the proxy, so they work during all faults.
//
// Any number of goroutines may use it. Several faults can be on at the same time. Each stays until
// it is switched off, even over a restart. Only a freeze ends with a restart.
type Node struct {
	proxy    *Proxy // this group is set by startNode, then read-only
	client   *redis.Client
	inBubble bool // it was started under testing/synctest
	faults   *faults
	clock    clock
	engine   atomic.Pointer[engine] // nil while stopped

	// lifecycle is held while the node stops, starts, freezes or thaws. It guards the fields below.
	lifecycle sync.Mutex
	password  string
	closed    bool
	group     replication // of the present or last run
	old       *engine     // the master before the last failover; nil if there is none
}

var errClosed = errors.New("redlocktest: the node is closed")

// startNode starts a node. The caller closes it.
func startNode() (*Node, error) {
	n := &Node{inBubble: inBubble(), faults: newFaults()}
	var err error
	n.proxy, err = newProxy(func(l *link) {
		if e := n.engine.Load(); e == nil || !e.serve(l) {
			l.kill()
		}
	})
	if err != nil {
		return nil, err
	}
	opts := &redis.Options{Addr: n.proxy.Addr()}
	if n.inBubble {
		n.proxy.inMemory, opts.Dialer = true, n.proxy.dial
	}
	n.client = redis.NewClient(opts)
	if err := n.Restart(); err != nil {
		return nil, errors.Join(err, n.close())
	}
	e := n.engine.Load()
	e.withData(func(miniDB) { e.markedKeyspaces = map[string]bool{} })
	return n, nil
}

// Addr returns the node's address, 127.0.0.1:port. It never changes. Under testing/synctest,
// connect through [Node.Client] instead.
func (n *Node) Addr() string { return n.proxy.Addr() }

// URL returns redis://127.0.0.1:port. If the node requires a password at the time of the call, the
// URL contains it. Under testing/synctest, it opens a socket, which stops virtual time: use
// [Node.Client].
func (n *Node) URL() string {
	if inBubble() {
		warnOfSockets("use redlock.New(nodes.Clients()) instead of URLs")
		n.proxy.openSocket()
	}
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	u := url.URL{Scheme: "redis", Host: n.Addr()}
	if n.password != "" {
		u.User = url.UserPassword("", n.password)
	}
	return u.String()
}

// Client returns the node's client, with go-redis's default settings. It is always the same one,
// and is closed with the node.
func (n *Node) Client() *redis.Client {
	if !n.inBubble && inBubble() {
		warnOfSockets("call Start inside the bubble")
	}
	return n.client
}

// RunID returns the present run id, or "" while the node is stopped.
func (n *Node) RunID() string {
	if e := n.engine.Load(); e != nil {
		return e.runID
	}
	return ""
}

// Stop kills the node as SIGKILL would. Its data, its loaded scripts and all waiting requests are
// lost. Its connections break, and it refuses new ones until a restart.
func (n *Node) Stop() {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	n.stopLocked()
}

func (n *Node) stopLocked() {
	n.proxy.hangUp(false)
	n.engine.Swap(nil).close()
	n.old.close()
	n.old = nil
	n.proxy.Thaw()
}

// Restart starts the node again at the same address, and stops it first if it runs. It is empty and
// has a new run id. Its clock keeps its steps and its rate. [Node.RestartWithData] and
// [Node.RestartFrom] keep data. Restart fails if another program has taken the address, or if the
// node was closed.
func (n *Node) Restart() error {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	return n.startLocked(nil)
}

// startLocked starts a new run of the node, with the data of s if that is not nil. n.lifecycle must
// be held.
func (n *Node) startLocked(s *Snapshot) error {
	if n.closed {
		return errClosed
	}
	n.stopLocked()
	n.group.id, n.group.formerID = newID(), noID
	e, err := n.prepareEngine(n.group, s)
	if err != nil {
		return err
	}
	n.engine.Store(e)
	return n.proxy.Refuse(false)
}

// prepareEngine starts a server that no client reaches yet, with the data of s if that is not nil.
// n.lifecycle must be held.
func (n *Node) prepareEngine(group replication, s *Snapshot) (*engine, error) {
	e, err := startEngine(n, n.password, group)
	if err != nil {
		return nil, fmt.Errorf("redlocktest: starting %s: %w", n.Addr(), err)
	}
	if s != nil {
		e.withData(func(m miniDB) { err = s.load(m, n.clock.now()) })
	}
	if err != nil {
		e.close()
		return nil, err
	}
	return e, nil
}

// Freeze stops the node as SIGSTOP would. It accepts connections and requests, but executes and
// answers nothing. After [Node.Thaw] it executes all requests that have arrived, even if their
// clients have closed the connection. Keys expire during the freeze.
func (n *Node) Freeze() {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	n.proxy.Freeze()
	n.engine.Load().pause(true)
	n.old.pause(true)
}

// Thaw ends a freeze.
func (n *Node) Thaw() {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	n.engine.Load().pause(false)
	n.old.pause(false)
	n.proxy.Thaw()
}

// Delay delays each reply by d, see [Proxy.Delay]. Requests are executed at once.
func (n *Node) Delay(d time.Duration) { n.proxy.Delay(d) }

// BlackHole drops all requests and replies, see [Proxy.BlackHole].
func (n *Node) BlackHole(on bool) { n.proxy.BlackHole(on) }

// BlackHoleRequests drops all requests, see [Proxy.BlackHoleRequests].
func (n *Node) BlackHoleRequests(on bool) { n.proxy.BlackHoleRequests(on) }

// BlackHoleReplies drops all replies, see [Proxy.BlackHoleReplies].
func (n *Node) BlackHoleReplies(on bool) { n.proxy.BlackHoleReplies(on) }

// Jitter delays each reply by a random time below max, see [Proxy.Jitter].
func (n *Node) Jitter(max time.Duration, seed uint64) { n.proxy.Jitter(max, seed) }

// Trickle limits the bytes per second, see [Proxy.Trickle].
func (n *Node) Trickle(bytesPerSecond int) { n.proxy.Trickle(bytesPerSecond) }

// HalfOpen makes the node forget its connections without closing them, see
// [Proxy.HalfOpen].
func (n *Node) HalfOpen() { n.proxy.HalfOpen() }

// RefuseNew refuses new connections, and keeps the open ones. It ends with a restart.
func (n *Node) RefuseNew(on bool) error {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	if n.engine.Load() == nil {
		return nil // a stopped node refuses all connections
	}
	return n.proxy.refuseNew(on)
}

// Cut closes all open connections, see [Proxy.Cut].
func (n *Node) Cut() { n.proxy.Cut() }

// Pending returns how many bytes of requests have arrived that the node has not read yet.
func (n *Node) Pending() int { return n.proxy.pending() }

// Connections returns the number of connections. One that the client has closed counts while its
// requests wait for a thaw.
func (n *Node) Connections() int { return n.proxy.connections() }

// DropReplies loses the replies to the next k requests of the given commands. The node executes
// each of them, and then the connection breaks. Earlier replies of the same pipeline arrive. Later
// requests are executed if they have arrived.
//
// Without commands, it means all but those that set up a connection (HELLO, AUTH, CLIENT, SELECT).
// A new k replaces the last one for the same commands. With 0, the fault ends for all.
func (n *Node) DropReplies(k int, commands ...string) {
	n.faults.addReplyRule(cutConnection, k, commands)
}

// ReplayRequests executes the next k requests of the given commands twice, as if the network had
// delivered them twice. Only the first reply is sent. Commands that block, and those inside MULTI,
// are executed once.
//
// Without commands, it means all but those that set up a connection (HELLO, AUTH, CLIENT, SELECT).
// A new k replaces the last one for the same commands. With 0, the fault ends for all.
func (n *Node) ReplayRequests(k int, commands ...string) {
	n.faults.addReplyRule(runTwice, k, commands)
}

// SwallowReplies is [Node.DropReplies], but the connection stays open and silent. The node still
// executes what arrives there.
func (n *Node) SwallowReplies(k int, commands ...string) {
	n.faults.addReplyRule(neverReply, k, commands)
}

// Fail makes the given commands return an error, for example [OOM]. The node does not execute them.
// If a script calls one of them, the script fails there, and keeps what it wrote before. Fail("",
// commands...) ends the fault for these commands.
//
// Without commands, it means all but those that set up a connection (HELLO, AUTH, CLIENT, SELECT).
// Scripts are then refused as a whole. Fail("") ends the fault for all commands.
func (n *Node) Fail(reply string, commands ...string) { n.faults.fail(reply, commands) }

// SetInfo sets a field of INFO, for example maxmemory, role or run_id. It cannot add a field.
func (n *Node) SetInfo(field, value string) { n.faults.setInfo(field, value) }

// RequirePassword makes the node require a password, also on open connections. "" ends that. It
// stays over a restart. [Node.Client] does not know the password.
func (n *Node) RequirePassword(password string) {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	n.password = password
	n.engine.Load().withData(func(m miniDB) { m.RequireAuth(password) })
}

// Requests returns how often the node has executed a command, or refused it because of [Node.Fail].
// "" means all commands. Commands inside a script do not count. Those in a MULTI do.
func (n *Node) Requests(command string) int64 { return n.faults.requests(command) }

// WaitRequests returns once [Node.Requests] of the command has reached k. If ctx ends first, it
// returns an error.
func (n *Node) WaitRequests(ctx context.Context, command string, k int64) error {
	return n.faults.wait(ctx, command, k)
}

// close stops the node for good, and waits for its goroutines.
func (n *Node) close() error {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	if n.closed {
		return nil
	}
	n.closed = true
	err := n.client.Close()
	n.stopLocked()
	return errors.Join(err, n.proxy.Close())
}
