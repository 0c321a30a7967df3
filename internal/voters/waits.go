package voters

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// waits knows since when a node has waited for its marker, and for its seat. A wait may have begun before this pool saw it: waits reads and
// writes the stamps that tell, by the rules of package stamp.
type waits struct {
	rules    *rules
	node     int
	times    *timeReadings
	founding *founding

	seen   [waitKinds]clock.Mono // when this pool first saw the marker, and that the claim had its witnesses
	stamps [waitKinds]stampState
}

// waitKind is what a node waits for.
type waitKind uint8

const (
	forMarker waitKind = iota
	forSeat
	waitKinds
)

// stampState is how far the stamp of one nonce or claim has been dealt with.
type stampState struct {
	watch  protocol.Watch // what it must be the stamp of
	phase  stampPhase
	stored string        // the server's text, once our own node's clock is read
	credit time.Duration // how much of the wait was over when we first saw it
}

type stampPhase uint8

const (
	stampUnread stampPhase = iota
	readingClocks
	stampDone // it was credited, or written
	stampErased
)

// stampUse is what a pool does with the stamp of a node.
type stampUse uint8

const (
	leaveStamp stampUse = iota
	useStamp
	eraseStamp
)

// start notes that this pool sees a wait for the first time.
func (w *waits) start(kind waitKind) { w.seen[kind] = w.rules.Clock.Mono() }

// restart begins the wait for the marker anew, although the marker is the same. Call follow afterwards.
func (w *waits) restart(now clock.Mono) { w.seen[forMarker], w.stamps[forMarker] = now, stampState{} }

// measureAnew begins the waits that are running anew, for this pool alone: the clocks that have measured them, and their stamps, may be wrong.
func (w *waits) measureAnew(marked standing, seated roster.Stage) {
	for kind, running := range [waitKinds]bool{forMarker: marked == hasNonce, forSeat: seated == roster.Claiming} {
		if s := &w.stamps[kind]; running {
			w.start(waitKind(kind))
			s.credit, s.phase = 0, stampDone
			w.times.drop(w.node, waitKind(kind))
		}
	}
}

// follow says which nonce or claim is waited for. If it is another one, the credit of the last is gone.
func (w *waits) follow(kind waitKind, what protocol.Watch) {
	if s := &w.stamps[kind]; s.watch != what {
		*s = stampState{watch: what}
		w.times.drop(w.node, kind)
	}
}

// firstSeen returns the time of start.
func (w *waits) firstSeen(kind waitKind) clock.Mono { return w.seen[kind] }

// began returns since when a wait is known to have lasted.
func (w *waits) began(kind waitKind) clock.Mono { return w.seen[kind].Add(-w.stamps[kind].credit) }

// mayShorten returns whether a stamp may shorten the node's wait in a moment.
func (w *waits) mayShorten(marked standing, seated roster.Stage) bool {
	nonce := w.stamps[forMarker].phase < stampDone && marked == hasNonce
	claim := w.stamps[forSeat].phase < stampDone && seated == roster.Claiming
	return (nonce || claim) && w.rules.Clock.Mono() < w.seen[forMarker].Add(2*w.rules.Timeout)
}

// step takes the next step towards the age of the node's nonce and claim, and lends the clock of its server, whose run_id is process, to
// the other nodes. It returns false if the connection broke.
func (w *waits) step(c Conn, marked standing, process string) bool {
	var uses [waitKinds]stampUse
	if !w.times.distrusted.Load() {
		uses[forMarker] = w.founding.stampUse(w.node, marked)
	}
	if w.stamps[forSeat].watch.Claim != "" {
		uses[forSeat] = useStamp
	}
	for kind := range waitKinds {
		switch s := &w.stamps[kind]; {
		case uses[kind] == eraseStamp && s.phase != stampErased:
			return w.writeStamp(c, kind, "", stampErased)
		case uses[kind] == useStamp && (s.phase == stampUnread || s.phase == stampErased):
			s.phase = readingClocks
			w.times.begin(w.node, kind)
		}
	}
	if !w.lendClock(c, process) {
		return false
	}
	for kind := range waitKinds {
		if uses[kind] == useStamp && !w.takeAge(c, kind) {
			return false
		}
	}
	return true
}

// lendClock reads the node's clock for the waits that were seen before, and its own stamps with it. It returns false if the connection broke.
func (w *waits) lendClock(c Conn, process string) bool {
	lacking := w.times.lacking(w.node)
	if len(lacking) == 0 {
		return true
	}
	now, stamps := w.rules.timeAndStamps(w.node, w.stamps[forMarker].watch)
	if !c.Exchange(now, stamps[forMarker], stamps[forSeat]) {
		return false
	}
	if now.Err() != nil || now.Val().UnixMicro() == 0 {
		return true
	}
	w.stamps[forMarker].stored, w.stamps[forSeat].stored = stamps[forMarker].Val(), stamps[forSeat].Val()
	w.times.add(lacking, w.node, process, now.Val().UnixMicro())
	return true
}

// takeAge credits a wait with the age of its stamp, or writes one, once the clocks are read. It returns false if the connection broke.
func (w *waits) takeAge(c Conn, kind waitKind) bool {
	s := &w.stamps[kind]
	if s.phase != readingClocks {
		return true
	}
	now, ok := w.times.timeFor(w.node, kind)
	if !ok {
		return true
	}
	age, ok := now.age(s.watch, s.stored)
	if !ok {
		return w.writeStamp(c, kind, s.watch.Format(now.stamp()), stampDone)
	}
	s.credit, s.phase = max(0, age-w.rules.Clock.Mono().Sub(w.seen[kind])), stampDone
	w.founding.backdate(w.node, w.began(forMarker))
	w.times.finish(w.node, kind)
	return true
}

// writeStamp stores a stamp. If that is refused, or late, the next process waits in full. It returns false if the connection broke.
func (w *waits) writeStamp(c Conn, kind waitKind, text string, next stampPhase) bool {
	s := &w.stamps[kind]
	if !c.Exchange(redis.NewCmd(context.Background(), "hset", w.rules.KeysOf(w.node).State(), s.watch.Field(), text)) {
		return false
	}
	s.phase = next
	w.times.finish(w.node, kind)
	return true
}

// timeAndStamps returns the commands that read node i's clock, and the stamps of this nonce and of its claim.
func (r *rules) timeAndStamps(i int, nonce protocol.Watch) (*redis.TimeCmd, [waitKinds]*redis.StringCmd) {
	ctx, key := context.Background(), r.KeysOf(i).State()
	return redis.NewTimeCmd(ctx, "time"), [...]*redis.StringCmd{
		forMarker: redis.NewStringCmd(ctx, "hget", key, nonce.Field()),
		forSeat:   redis.NewStringCmd(ctx, "hget", key, protocol.ClaimedField),
	}
}

// watchOf returns what our stamp on this marker counts for.
func (r *rules) watchOf(m protocol.Marker, s serverinfo.Server) protocol.Watch {
	return protocol.Watch{Nonce: m, Run: s.Run, By: r.terms}
}
