package redlocktest

import (
	"bufio"
	"bytes"
	"cmp"
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// engine is one run of an embedded Redis, from its start to its end. Like Redis, it executes one
// command at a time.
type engine struct {
	node    *Node  // this group is set by startEngine, then read-only
	runID   string // 40 hex digits
	started time.Time
	mini    *miniredis.Miniredis
	srv     *server.Server

	run             sync.Mutex // held while a command runs; guards the fields below
	wake            *sync.Cond // uses run; signals a change of paused or closed
	paused          bool
	closed          bool
	identified      *link // see identify
	clock           *clock
	group           replication
	stream          stream
	markedKeyspaces map[string]bool // see markUnused; nil after the node may have forgotten a lock

	mu       sync.Mutex // guards the fields below; nothing is called under it
	sessions map[*server.Peer]*session
	lastID   int64
}

// session is what the engine knows about a client's connection. Only the goroutine that serves the
// connection uses its fields.
type session struct {
	id       int64
	link     *link
	database string // the argument of its last SELECT
	inside   bool   // the engine runs a command for this connection, so hook ignores it
	multi    bool   // between MULTI and EXEC
	dirty    bool   // a queued command was refused, so EXEC must be refused, too
}

// blocking has the commands that wait for other commands, so they cannot run alone.
var blocking = map[string]bool{
	"BLPOP": true, "BRPOP": true, "BRPOPLPUSH": true, "BLMOVE": true, "BLMPOP": true,
	"BZPOPMIN": true, "BZPOPMAX": true, "BZMPOP": true, "XREAD": true, "XREADGROUP": true,
}

// startEngine starts an empty Redis with a new run id. serve adds connections. Each has goroutines,
// and close ends them.
func startEngine(n *Node, password string, group replication) (*engine, error) {
	e := &engine{
		node: n, runID: newID(), started: n.clock.now(), clock: &n.clock, group: group,
		mini: miniredis.NewMiniRedis(), sessions: map[*server.Peer]*session{},
	}
	e.wake = sync.NewCond(&e.run)
	if err := startInMemory(e.mini); err != nil {
		return nil, err
	}
	e.srv = e.mini.Server()
	addShardChannels(e.srv)
	e.srv.SetPreHook(e.hook)
	e.mini.SetTime(n.clock.now())
	e.mini.ClockTTL(true)
	e.mini.RequireAuth(password)
	return e, nil
}

// serve makes l a connection of the engine. It returns false if the engine has ended.
func (e *engine) serve(l *link) bool {
	e.run.Lock()
	defer e.run.Unlock()
	if e.closed {
		return false
	}
	e.srv.ServeConn(&engineConn{nodeSide: nodeSide{l}, engine: e})
	return true
}

// pause(true) stops the execution of commands. When it returns, no command is running. pause(false)
// ends that.
func (e *engine) pause(on bool) {
	if e == nil {
		return
	}
	e.run.Lock()
	defer e.run.Unlock()
	e.paused = on
	e.wake.Broadcast()
}

// close ends the engine. Its data is lost, and waiting commands are not executed.
func (e *engine) close() {
	if e == nil {
		return
	}
	e.run.Lock()
	e.closed = true
	e.wake.Broadcast()
	e.run.Unlock()
	e.mini.Close() // not under run: it waits for the connections, and these may wait for run
}

// withData runs f on the data, past all faults. It returns false if the engine has ended.
func (e *engine) withData(f func(*miniredis.Miniredis)) bool {
	if e == nil {
		return false
	}
	e.run.Lock()
	defer e.run.Unlock()
	if e.closed {
		return false
	}
	e.mini.SetTime(e.clock.now())
	f(e.mini)
	return true
}

// setGroup sets what the engine knows about its replicas.
func (e *engine) setGroup(group replication) {
	e.withData(func(miniDB) { e.group = group })
}

// detachClock gives the engine its own clock, with the time and rate of the node's.
func (e *engine) detachClock() {
	e.withData(func(miniDB) { e.clock = e.clock.clone() })
}

// engineConn is the embedded server's side of a connection. The server's first write identifies the
// connection, see identify.
type engineConn struct {
	nodeSide
	engine     *engine
	identified bool
}

func (c *engineConn) Write(b []byte) (int, error) {
	if !c.identified {
		c.identified = true
		c.engine.identified = c.link
		return len(b), nil
	}
	return c.link.Write(b)
}

// identify returns the link of a connection. The embedded server does not tell which of its
// connections a command came from. So we write a first byte to the client. engineConn gets it,
// notes its link, and does not send it. e.run must be held.
func (e *engine) identify(c *server.Peer) *link {
	c.WriteRaw("?")
	c.Flush()
	return e.identified
}

// hook gets every command before the embedded server does, including those that scripts call. It
// returns true if it has handled the command.
func (e *engine) hook(c *server.Peer, cmd string, args ...string) bool {
	s := e.session(c)
	switch {
	case s == nil:
		return e.scriptCall(c, cmd, args)
	case s.inside:
		return false
	}
	e.run.Lock()
	defer e.run.Unlock()
	if s.link == nil {
		s.link = e.identify(c)
	}
	for e.paused && !e.closed {
		e.wake.Wait()
	}
	if e.closed {
		c.Close()
		return true
	}
	e.mini.SetTime(e.clock.now())
	e.drop(s, cmd)
	defer e.node.faults.count(cmd)
	if reply := cmp.Or(e.node.faults.failure(cmd, true), e.group.refusal(cmd)); reply != "" {
		s.dirty = s.multi
		c.WriteError(reply)
		return true
	}
	if blocking[cmd] {
		return false
	}
	alone := !s.multi && cmd != "MULTI"
	e.markUnused(c, s, cmd, args)
	e.execute(c, s, cmd, args)
	if alone && e.node.faults.nextReplay(cmd) {
		e.capture(c, cmd, args)
		e.node.faults.count(cmd)
	}
	return true
}

// session returns the session of a connection, and makes one for a new connection. It returns nil
// for a command of a script. The server gives scripts a context in advance, and connections have
// none at first.
func (e *engine) session(c *server.Peer) *session {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.sessions[c]
	if s == nil && c.Ctx == nil {
		e.lastID++
		s = &session{id: e.lastID}
		e.sessions[c] = s
		c.OnDisconnect(func() { e.endSession(c) })
	}
	return s
}

func (e *engine) endSession(c *server.Peer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.sessions, c)
}

// drop keeps the reply of cmd from the client, if a fault says so. The command is still executed.
func (e *engine) drop(s *session, cmd string) {
	switch e.node.faults.nextDrop(cmd) {
	case cutConnection:
		s.link.endReplies()
	case neverReply:
		s.link.silenceReplies()
	}
}

// dispatch lets the embedded server execute a command for a connection. e.run must be held.
func (e *engine) dispatch(c *server.Peer, s *session, cmd string, args []string) {
	s.inside = true
	defer func() { s.inside = false }()
	e.srv.Dispatch(c, append([]string{cmd}, args...))
}

// capture is dispatch, but it returns the reply, in wire format, and does not send it.
func (e *engine) capture(c *server.Peer, cmd string, args []string) string {
	var reply bytes.Buffer
	shadow := server.NewPeer(bufio.NewWriter(&reply))
	shadow.Ctx, shadow.Resp3 = c.Ctx, c.Resp3
	e.mu.Lock()
	e.sessions[shadow] = &session{inside: true}
	e.mu.Unlock()
	defer e.endSession(shadow)
	e.srv.Dispatch(shadow, append([]string{cmd}, args...))
	shadow.Flush()
	c.Ctx = shadow.Ctx
	return reply.String()
}
