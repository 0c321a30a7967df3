package waiting

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// Processes that wait for one key, on nodes that have the core of queue.lua in Go. Requests arrive
// in order on each connection.

const (
	latency = time.Millisecond // one way, and up to twice that
	ttl     = 2 * time.Second
	digits  = protocol.PlaceDigits
	// lull is the time before the trouble ends in which nobody gives up any more, and whoever is
	// served comes again much later.
	lull = 20 * time.Millisecond
)

// world is the nodes, and what happened to the lock.
type world struct {
	t     *testing.T
	nodes [n]server

	mu     sync.Mutex // guards the fields below, and the nodes
	random *rand.Rand
	loss   int       // of messages, in percent, while there is trouble
	calm   time.Time // when trouble ends
	owner  string
	free   time.Time     // since when
	idle   time.Duration // the longest that the lock was free while a call waited, without trouble
	waited time.Duration // the longest that a call did, without trouble
}

// server is the key on one node, its queue, and the processes that listen.
type server struct {
	value   string // a token or an offer
	until   time.Time
	queue   map[string]string // digits of a place, by its name
	channel map[string]func(text string)
}

// trouble says whether something goes wrong now.
func (w *world) trouble(percent int) bool {
	return time.Now().Before(w.calm) && w.random.IntN(100) < percent
}

func (s *server) holds() string {
	if !time.Now().Before(s.until) {
		s.value = ""
	}
	return s.value
}

func (s *server) acquire(token, place string) (granted bool, left time.Duration) {
	value := s.holds()
	switch {
	case value == "":
	case protocol.IsOffer(value) && (place < value || value[digits:] == place[digits:]):
		if value[digits:] != place[digits:] {
			s.queue[value[digits:]] = value[:digits]
		}
	default:
		s.queue[place[digits:]] = place[:digits]
		return false, time.Until(s.until)
	}
	s.value, s.until = token, time.Now().Add(ttl)
	return true, 0
}

func (w *world) release(s *server, token, next string) {
	mode, place := "", ""
	if next != "" {
		mode, place = next[:1], next[1:]
	}
	name := place[min(len(place), digits):]
	switch mode {
	case protocol.JoinMark:
		s.queue[name] = place[:digits]
	case protocol.LeaveMark:
		delete(s.queue, name)
	}
	if value := s.holds(); value != "" && value != token && !(protocol.IsOffer(value) && value[digits:] == name) {
		return
	}
	s.value = ""
	for len(s.queue) > 0 {
		first := ""
		for name, since := range s.queue {
			if first == "" || since+name < first {
				first = since + name
			}
		}
		if mode == protocol.RetakeMark && place < first {
			return
		}
		to := first[digits:]
		delete(s.queue, to)
		if mode == protocol.RetakeMark && to == name {
			continue
		}
		if tell := s.channel[to]; tell != nil {
			if !w.trouble(w.loss) {
				time.AfterFunc(latency, func() { tell(to + " " + name + " a") })
			}
			s.value, s.until = first, time.Now().Add(protocol.OfferLasts)
			return
		}
	}
}

// process is a pool.
type process struct {
	*Lines
	w    *world
	last [n]time.Time // when the last request arrives
}

func (w *world) process() *process {
	p := &process{w: w}
	p.Lines = New(Options{Nodes: p, N: n, K: k, Clock: clock.From(clock.Source{Boot: func() time.Duration { return 0 }, Missed: new(atomic.Int64)})})
	return p
}

// send has a node do something, behind what it was sent before.
func (p *process) send(node int, do func(s *server)) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	at := time.Now().Add(latency + time.Duration(p.w.random.Int64N(int64(latency))))
	if !at.After(p.last[node]) {
		at = p.last[node].Add(time.Microsecond)
	}
	p.last[node] = at
	time.AfterFunc(time.Until(at), func() {
		p.w.mu.Lock()
		defer p.w.mu.Unlock()
		do(&p.w.nodes[node])
	})
}

func (p *process) Micros(at clock.Mono) (int64, int) {
	return time.Now().Add(at.Sub(p.Clock.Mono())).UnixMicro(), n
}

func (p *process) PassOn(node int, _ []string, next protocol.Action) {
	p.send(node, func(s *server) { p.w.release(s, "nobody's", next.String()) })
}

func (*process) BaseTimeout() time.Duration { return time.Second / 4 }
func (*process) EnoughVote() bool           { return true }

func (p *process) Poll(node int, _ []string, answered func(protocol.Answer)) {
	p.send(node, func(s *server) {
		left := time.Duration(0)
		if s.holds() != "" {
			left = time.Until(s.until)
		}
		time.AfterFunc(latency, func() { answered(protocol.Answer{TTLs: []time.Duration{left}}) })
	})
}

func (p *process) Subscribe(ctx context.Context, node int, _ string, ready func(), message func(string)) error {
	p.send(node, func(s *server) { s.channel[string(p.name)] = message; time.AfterFunc(latency, ready) })
	defer p.send(node, func(s *server) { delete(s.channel, string(p.name)) })
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
		p.w.mu.Lock()
		breaks := p.w.trouble(20)
		p.w.mu.Unlock()
		if breaks {
			return errors.New("the connection broke")
		}
	}
}

// request is a call of Lock.
type request struct {
	Call
	p     *process
	place protocol.Place // of its round, like the fields below
	token string
	votes chan time.Duration // 0: granted; or else how long the key is there

	askedAhead bool // for the present turn
}

func (*request) Contended() time.Duration        { return 0 }
func (*request) Follow(any, protocol.Place) bool { return false }
func (*request) Group() any                      { return nil }
func (*request) Share(any) bool                  { return false }

func (r *request) AskAhead(protocol.Place) {
	r.askedAhead = true
	r.ask()
}

func (r *request) ask() {
	place := r.Call.place // these nodes ignore its standing
	r.place, r.token, r.votes = place, "token "+strconv.FormatUint(rand.Uint64(), 36), make(chan time.Duration, n)
	token, votes := r.token, r.votes
	for i := range n {
		r.p.send(i, func(s *server) {
			_, left := s.acquire(token, string(place))
			time.AfterFunc(latency, func() { votes <- left })
		})
	}
}

// release gives the round's keys back.
func (r *request) release(next protocol.Action) {
	token := r.token
	for i := range n {
		r.p.send(i, func(s *server) { r.p.w.release(s, token, next.String()) })
	}
}

var errDenied = errors.New("denied")

// settle waits until the round is decided. left is when K nodes will be free.
func (r *request) settle(ctx context.Context) (left time.Duration, err error) {
	for granted, denied := 0, 0; ; {
		select {
		case vote := <-r.votes:
			if vote == 0 {
				granted++
			} else {
				denied++
				left = max(left, vote)
			}
		case <-ctx.Done():
			return 0, ctx.Err()
		}
		if granted == k {
			return 0, nil
		} else if denied > n-k {
			return left, errDenied
		}
	}
}

// lock waits for the lock and holds it for a while. It says whether it got it.
func (p *process) lock(ctx context.Context, fair bool, hold time.Duration) bool {
	r, came := &request{p: p}, time.Now()
	p.Enter(&r.Call, r, Want{Keys: []string{"a"}, Fair: fair, Since: p.Clock.Mono()})
	for {
		if _, err := r.AwaitTurn(ctx); err != nil {
			r.Leave()
			return false
		}
		if !r.askedAhead {
			r.ask()
		}
		r.askedAhead = false
		left, err := r.settle(ctx)
		switch err {
		case nil:
			r.Won(nil)
			p.w.own(r.token, came)
			time.Sleep(hold)
			if p.w.disown() {
				p.LockEnded([]string{"a"}, false, protocol.Leave(r.place), r.release)
			} else {
				p.LockEnded([]string{"a"}, false, protocol.Leave(r.place), func(protocol.Action) {})
			}
			return true
		case errDenied:
			r.release(protocol.Join(r.place))
			r.Refused(Refusal{Held: true, Left: left, Pause: 100 * time.Millisecond})
		default:
			r.release(protocol.Leave(r.place))
			r.Leave()
			return false
		}
	}
}

// own notes who has the lock now, and since when it waited.
func (w *world) own(token string, since time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	require.Empty(w.t, w.owner, "two own the lock")
	w.owner = token
	waited := min(time.Since(since), time.Since(w.calm))
	w.waited, w.idle = max(w.waited, waited), max(w.idle, min(waited, time.Since(w.free)))
}

// disown ends a lock. It is false if the releases get lost, so that the keys have to run out.
func (w *world) disown() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.owner, w.free = "", time.Now()
	if w.trouble(2) || w.trouble(100) && time.Until(w.calm) < lull {
		w.free = w.free.Add(ttl)
		return false
	}
	return true
}

// Calls come, give up and win while messages get lost, subscriptions break and holders die. Then
// all that stops.
func TestNobodyIsForgottenWhateverGotLost(t *testing.T) {
	for range 5 {
		seed := rand.Uint64()
		synctest.Test(t, func(t *testing.T) {
			w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0)), loss: int(seed % 101), calm: time.Now().Add(10 * time.Second)}
			first := strings.Repeat("0", digits)
			for i := range w.nodes {
				w.nodes[i] = server{queue: map[string]string{}, channel: map[string]func(string){"@hung": func(string) {}}}
			}
			time.AfterFunc(time.Until(w.calm), func() {
				w.mu.Lock()
				defer w.mu.Unlock()
				for i := range w.nodes {
					w.nodes[i].queue["@dead"], w.nodes[i].queue["@hung"] = first, first
				}
			})
			var calls sync.WaitGroup
			for i := range 3 {
				p := w.process()
				defer p.Close()
				for j := range 4 {
					random := rand.New(rand.NewPCG(seed, uint64(1+4*i+j)))
					upTo := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
					calls.Go(func() {
						for time.Since(w.calm) < askAgain+10*time.Second {
							ctx, cancel := context.WithCancel(t.Context())
							if left := time.Until(w.calm) - lull; left > 0 {
								time.AfterFunc(min(left, upTo(5*time.Second)), cancel)
							}
							p.lock(ctx, random.IntN(4) == 0, upTo(20*time.Millisecond))
							cancel()
							if time.Until(w.calm) < lull {
								time.Sleep(time.Until(w.calm.Add(2 * ttl)))
							}
							time.Sleep(upTo(20 * time.Millisecond))
						}
					})
				}
			}
			calls.Wait()
			require.LessOrEqual(t, w.idle, pollEvery+protocol.OfferLasts+expiryJitter+10*latency, "free, and nobody took it; seed %d", seed)
			require.LessOrEqual(t, w.waited, askAgain+5*time.Second, "others went before it; seed %d", seed)
			time.Sleep(time.Second)
			w.mu.Lock()
			defer w.mu.Unlock()
			for i := range w.nodes {
				require.Empty(t, w.nodes[i].queue, "seed %d", seed)
				require.Empty(t, w.nodes[i].holds(), "seed %d", seed)
			}
		})
	}
}
