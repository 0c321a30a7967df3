package sim

import (
	"bufio"
	"net"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/resp"
	"github.com/redlock/redlock/internal/testkit/peer"
)

// A connection carries many packets at once, in three stages. Each keeps their order, so a packet
// that is late holds up all behind it.
//
//	receive --> the way there --> serve --> the way back --> answer

// packet is the commands of one write.
type packet struct {
	fate
	commands [][]string
	reply    []byte
	due      time.Time // at its next stage

	awaitWork func() // see toil
}

// socketBuffer is how many packets each way holds before the sender has to wait.
const socketBuffer = 256

var readers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, 64<<10) }}

// serve executes packets until the connection ends. A packet that has left the client arrives even
// if the client has closed its end meanwhile. So the bytes of an old connection may land behind
// those of a new one. meant is the host whose name the client has dialed.
func (l *link) serve(far net.Conn, p *process, meant *host) {
	there, back, pushes := make(chan *packet, socketBuffer), make(chan *packet, socketBuffer), make(chan []byte, 256)
	session := peer.Session{Push: func(b []byte) {
		select {
		case pushes <- b:
		default: // a client that does not read: a server would close the connection sooner or later
		}
	}}
	out := oneByOne{far, make(chan struct{}, 1)}
	l.c.w.wires.Go(func() { l.receive(far, there) })
	l.c.w.wires.Go(func() { l.push(out, pushes) })
	l.c.w.wires.Go(func() {
		defer l.h.dismiss(p, far)
		l.answer(out, back)
	})

	broken := false
	for k := range there {
		if broken = !l.arrive(p, &session, k); broken {
			l.asked.Add(-1)
			break
		}
		if meant != l.h {
			l.c.w.check.misled(l.c.w.nodes[meant.index], k.commands)
		}
		k.due = time.Now().Add(k.back)
		back <- k
	}
	if !broken && !l.c.gone() { // the server does not learn of the end through a partition
		l.there.pass(always)
	}
	p.server().Hangup(&session)
	close(pushes)
	close(back)
	for range there { // behind the break
		l.asked.Add(-1)
	}
}

// receive takes packets from the client, until one end closes.
func (l *link) receive(far net.Conn, there chan<- *packet) {
	defer close(there)
	r := readers.Get().(*bufio.Reader)
	r.Reset(far)
	defer readers.Put(r)
	for k := new(packet); ; {
		args, err := resp.ReadCommand(r)
		if err != nil {
			return
		}
		if k.commands = append(k.commands, args); r.Buffered() == 0 {
			l.asked.Add(1)
			k.fate = l.fate()
			if passes, accident := l.c.w.succession.note(k.commands), l.toPasses.Load(); passes && accident != nil {
				(*accident)(&k.fate)
			}
			k.due = time.Now().Add(k.there)
			k.awaitWork = l.h.toil(k)
			there <- k
			k = new(packet)
		}
	}
}

// arrive takes a packet to a process of the node, and stores the reply. It returns false if the
// connection breaks instead.
func (l *link) arrive(p *process, s *peer.Session, k *packet) bool {
	time.Sleep(time.Until(k.due))
	l.there.pass(always)
	if k.lost || !l.h.wait(p) {
		return false
	}
	if k.part {
		k.commands, k.mute = k.commands[:len(k.commands)/2], true
	}
	k.awaitWork()
	var cut bool
	if k.reply, cut = l.execute(p, s, k.commands, k.refusal); cut || k.mute {
		return false
	}
	if k.again > 0 {
		l.replay(k.commands, k.again)
	}
	return true
}

// answer takes replies back to the client.
func (l *link) answer(out net.Conn, back <-chan *packet) {
	for k := range back {
		time.Sleep(time.Until(k.due))
		l.back.pass(always)
		l.asked.Add(-1)
		_, _ = out.Write(k.reply)
	}
}

// oneByOne lets through one write at a time. A pipe does so too, but by a mutex, and a goroutine
// that waits for a mutex stops virtual time.
type oneByOne struct {
	net.Conn
	busy chan struct{}
}

func (c oneByOne) Write(p []byte) (int, error) {
	c.busy <- struct{}{}
	defer func() { <-c.busy }()
	return c.Conn.Write(p)
}

// push carries the messages that the server sends unasked, about releases.
func (l *link) push(far net.Conn, pushes <-chan []byte) {
	for b := range pushes {
		f := l.fate()
		if f.lost || f.mute || f.part {
			continue // lost, without a word
		}
		time.Sleep(f.back)
		l.back.pass(always)
		if _, err := far.Write(b); err == nil && f.again > 0 {
			_, _ = far.Write(b)
		}
	}
}

func (l *link) execute(p *process, s *peer.Session, packet [][]string, refusal string) (reply []byte, cut bool) {
	if l.c.isStranger() {
		n, _ := l.addressee(p, packet[len(packet)-1])
		defer l.c.w.check.unchanged(l, n, p.server())()
	}
	for _, args := range packet {
		n, data := l.addressee(p, args)
		c, before, marker, roster := false, len(reply), n.marker(p.server()), n.roster(p.server())
		l.c.w.check.meets(l.c, n, p.server(), args)
		if refusal != "" && args[0] == "evalsha" && args[1] == n.slot.LockScript().Digest {
			reply = append(reply, "-"+refusal+"\r\n"...)
		} else {
			reply, c = p.server().Execute(s, args, reply)
		}
		l.c.w.check.meets(l.c, n, p.server(), args)
		cut = cut || c
		if tr := l.c.w.trace; tr != nil && tr.scripts && args[0] == "evalsha" {
			l.c.w.logf("    %s > %s %v: %q", l.c.name, l.h.name, args[3:], reply[before:])
		}
		if n.marker(p.server()) != marker {
			data.marking.Store(&args)
			l.c.w.check.remarked(l, n, data, marker)
		}
		if n.roster(p.server()) != roster {
			l.c.w.check.reseated(l, n, data, roster)
		}
	}
	return reply, cut
}

// addressee returns the node whose marker a command may change, and its data in a process.
func (l *link) addressee(p *process, args []string) (*node, *process) {
	if c := l.c.w.cluster; c != nil {
		n := c.nodeOf(args[min(3, len(args)-1)]) // a script's first key
		return n, n.copies[l.h.index]
	}
	return l.c.w.nodes[l.h.index], p
}

// replay executes a packet once more, on a connection that nobody reads. The node's process may be
// another one by then.
func (l *link) replay(packet [][]string, after time.Duration) {
	l.c.w.behind.Go(func() {
		time.Sleep(after)
		if p := l.h.now(); l.h.wait(p) && !l.h.isDown() {
			l.c.w.check.replayed(packet)
			l.execute(p, &peer.Session{}, packet, "")
		}
	})
}
