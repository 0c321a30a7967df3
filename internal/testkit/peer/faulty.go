package peer

import (
	"bufio"
	"context"
	"net"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/resp"
)

// Faulty is a Server whose faults a test can choose. Clients reach it through net.Pipe. It works in
// virtual time.
type Faulty struct {
	*Server
	Name string

	// Guarded by Mu.
	Refusing  bool          // connections are refused
	Delay     time.Duration // from a command's arrival to its execution
	Lag       time.Duration // from its execution to the reply; messages do not wait for it
	Work      time.Duration // for each request; a batch has many
	BlackHole bool          // commands are read, and never executed
	Dials     int           // how many connections clients have tried to open
	Deaf      bool          // subscriptions get no answer

	conns   map[net.Conn]struct{}
	gone    int           // the first gone connections get no answers, see Vanish
	gate    chan struct{} // closed: commands run; replaced while frozen
	pause   *pause        // nil unless clients are paused
	stopped chan struct{}
}

// NewFaulty starts an empty server. The caller calls Stop at the end.
func NewFaulty(name string) *Faulty {
	p := &Faulty{Server: NewServer(), Name: name, conns: map[net.Conn]struct{}{}, gate: make(chan struct{}), stopped: make(chan struct{})}
	close(p.gate)
	p.Clear()
	return p
}

// Stop ends the server.
func (p *Faulty) Stop() { close(p.stopped); p.Cut() }

// Options returns the options that a user's client of this server has.
func (p *Faulty) Options() *redis.Options {
	c := redis.NewClient(&redis.Options{Addr: p.Name, Dialer: p.Dial, MaintNotificationsConfig: goredis.NoNotifications()})
	defer c.Close()
	return c.Options()
}

// Cut closes all connections.
func (p *Faulty) Cut() {
	p.Mu.Lock()
	defer p.Mu.Unlock()
	for c := range p.conns {
		_ = c.Close()
	}
}

// Accept accepts connections again.
func (p *Faulty) Accept() { p.Do(func() { p.Refusing = false }) }

// Reboot restarts the server's process. If keeping is false, the server loses its data.
func (p *Faulty) Reboot(keeping bool) {
	p.Accept()
	p.Restart(keeping)
	p.Cut()
}

// Marker returns the server's marker.
func (p *Faulty) Marker() (s string) {
	p.Do(func() { s = p.Fields[protocol.MarkerField] })
	return s
}

// Refuse closes all connections and refuses new ones, until Accept.
func (p *Faulty) Refuse() {
	p.Do(func() { p.Refusing = true })
	p.Cut()
}

// Freeze stops the server's process. After Thaw it executes the commands that have arrived
// meanwhile.
func (p *Faulty) Freeze() { p.Do(func() { p.gate = make(chan struct{}) }) }

// Thaw ends a freeze.
func (p *Faulty) Thaw() { p.Do(func() { close(p.gate) }) }

// SetBlackHole makes the server read commands without executing them.
func (p *Faulty) SetBlackHole(on bool) { p.Do(func() { p.BlackHole = on }) }

// Vanish makes the open connections silent, as after a firewall has forgotten them.
func (p *Faulty) Vanish() { p.Do(func() { p.gone = p.Dials }) }

// Count returns how often a command or a script was called.
func (p *Faulty) Count(name string) (n int) {
	p.Do(func() { n = p.Counts[name] })
	return n
}

// Dial connects a client. It is the Dialer in Options.
func (p *Faulty) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	p.Mu.Lock()
	defer p.Mu.Unlock()
	p.Dials++
	number := p.Dials
	if p.Refusing {
		return nil, syscall.ECONNREFUSED
	}
	client, server := net.Pipe()
	p.conns[server] = struct{}{}
	type job struct {
		args []string
		at   time.Time
	}
	jobs, out := newFifo[job](), newFifo[[]byte]() // out: replies and messages, in order
	hungUp := make(chan struct{})
	go func() {
		// Read commands; they are executed even if the connection is closed meanwhile.
		defer jobs.close()
		defer close(hungUp)
		r := bufio.NewReader(server)
		for {
			args, err := resp.ReadCommand(r)
			if err != nil {
				return
			}
			jobs.put(job{args, time.Now()})
		}
	}()
	go func() {
		defer server.Close()
		for b, ok := out.take(); ok; b, ok = out.take() {
			if _, err := server.Write(b); err != nil {
				return
			}
		}
	}()
	go func() {
		open := true
		session := Session{Push: out.put}
		for j, ok := jobs.take(); ok && p.ready(j.at, number) && p.awaitUnpause(j.args[0], hungUp); j, ok = jobs.take() {
			if (j.args[0] == "subscribe" || j.args[0] == "ssubscribe") && p.isDeaf() {
				continue
			}
			p.toil(j.args)
			reply, cut := p.Execute(&session, j.args, nil)
			if j.args[0] == "wait" && string(reply) == ":0\r\n" {
				// An idle server notices the timeout up to 100 ms late.
				limit, _ := time.ParseDuration(j.args[2] + "ms")
				p.sleep(limit + 99*time.Millisecond)
			}
			if cut {
				open = false
				_ = server.Close()
			}
			if lag := p.lagging(); lag > 0 {
				p.sleep(lag)
			}
			if open {
				out.put(reply)
			}
		}
		p.Hangup(&session)
		out.close()
		p.Mu.Lock()
		delete(p.conns, server)
		p.Mu.Unlock()
	}()
	return socket{client}, nil
}

// socket is a pipe whose far end has buffers. Its address makes a pool treat it as it treats TCP.
type socket struct{ net.Conn }

func (socket) LocalAddr() net.Addr { return &net.TCPAddr{} }

// ready waits until a command may be executed. arrived is when it arrived, and number is that of
// its connection. ready returns false if the command will never be executed.
func (p *Faulty) ready(arrived time.Time, number int) bool {
	p.Mu.Lock()
	wait, hole := time.Until(arrived.Add(p.Delay)), p.BlackHole || number <= p.gone
	p.Mu.Unlock()
	if hole {
		<-p.stopped
		return false
	}
	if wait > 0 {
		p.sleep(wait)
	}
	p.Mu.Lock()
	gate := p.gate
	p.Mu.Unlock()
	select {
	case <-gate:
		return true
	case <-p.stopped:
		return false
	}
}

// sleep ends early if the server stops: a client need not wait for every reply before it ends.
func (p *Faulty) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-p.stopped:
	}
}

func (p *Faulty) lagging() (lag time.Duration) {
	p.Do(func() { lag = p.Lag })
	return lag
}

// toil waits as long as the server works on a command.
func (p *Faulty) toil(args []string) {
	var work time.Duration
	p.Do(func() { work = p.Work })
	if work > 0 {
		p.sleep(work * time.Duration(Requests(args)))
	}
}

func (p *Faulty) isDeaf() (deaf bool) {
	p.Do(func() { deaf = p.Deaf })
	return deaf
}

// Connections returns the number of open connections. p.Mu must be held.
func (p *Faulty) Connections() int { return len(p.conns) }
