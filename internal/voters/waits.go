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
type restartDelays struct {
	cfg      *config
	node     int
	times    *timeCollector
	settings *settingsCheck

	seen   [delayKinds]clock.Mono // when this pool first saw the marker, and that the claim had its witnesses
	stamps [delayKinds]stampProgress
}

// waitKind is what a node waits for.
type delayKind uint8

const (
	forMarker delayKind = iota
	forSeat
	delayKinds
)

// stampState is how far the stamp of one nonce or claim has been dealt with.
type stampProgress struct {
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
func (d *restartDelays) start(kind delayKind) { d.seen[kind] = d.cfg.Clock.Mono() }

// restart begins the wait for the marker anew, although the marker is the same. Call follow afterwards.
func (d *restartDelays) restartForMarker(now clock.Mono) {
	d.seen[forMarker], d.stamps[forMarker] = now, stampProgress{}
}

// measureAnew begins the waits that are running anew, for this pool alone: the clocks that have measured them, and their stamps, may be wrong.
func (d *restartDelays) restartRunning(stage markerStage, seated roster.Stage) {
	for kind, running := range [delayKinds]bool{forMarker: stage == hasNonce, forSeat: seated == roster.Claiming} {
		if s := &d.stamps[kind]; running {
			d.start(delayKind(kind))
			s.credit, s.phase = 0, stampDone
			d.times.drop(d.node, delayKind(kind))
		}
	}
}

// follow says which nonce or claim is waited for. If it is another one, the credit of the last is gone.
func (d *restartDelays) watch(kind delayKind, what protocol.Watch) {
	if s := &d.stamps[kind]; s.watch != what {
		*s = stampProgress{watch: what}
		d.times.drop(d.node, kind)
	}
}

// firstSeen returns the time of start.
func (d *restartDelays) firstSeen(kind delayKind) clock.Mono { return d.seen[kind] }

// began returns since when a wait is known to have lasted.
func (d *restartDelays) began(kind delayKind) clock.Mono {
	return d.seen[kind].Add(-d.stamps[kind].credit)
}

// mayShorten returns whether a stamp may shorten the node's wait in a moment.
func (d *restartDelays) mayShorten(stage markerStage, seated roster.Stage) bool {
	nonce := d.stamps[forMarker].phase < stampDone && stage == hasNonce
	claim := d.stamps[forSeat].phase < stampDone && seated == roster.Claiming
	return (nonce || claim) && d.cfg.Clock.Mono() < d.seen[forMarker].Add(2*d.cfg.BaseTimeout)
}

// step takes the next step towards the age of the node's nonce and claim, and lends the clock of its server, whose run_id is process, to
// the other nodes. It returns false if the connection broke.
func (d *restartDelays) stepStamps(c Conn, stage markerStage, process string) bool {
	var uses [delayKinds]stampUse
	if !d.times.ignoreStamps.Load() {
		uses[forMarker] = d.settings.stampUse(d.node, stage)
	}
	if d.stamps[forSeat].watch.Claim != "" {
		uses[forSeat] = useStamp
	}
	for kind := range delayKinds {
		switch s := &d.stamps[kind]; {
		case uses[kind] == eraseStamp && s.phase != stampErased:
			return d.writeStamp(c, kind, "", stampErased)
		case uses[kind] == useStamp && (s.phase == stampUnread || s.phase == stampErased):
			s.phase = readingClocks
			d.times.begin(d.node, kind)
		}
	}
	if !d.contributeTime(c, process) {
		return false
	}
	for kind := range delayKinds {
		if uses[kind] == useStamp && !d.creditStamp(c, kind) {
			return false
		}
	}
	return true
}

// lendClock reads the node's clock for the waits that were seen before, and its own stamps with it. It returns false if the connection broke.
func (d *restartDelays) contributeTime(c Conn, process string) bool {
	lacking := d.times.lacking(d.node)
	if len(lacking) == 0 {
		return true
	}
	now, stamps := d.cfg.timeAndStamps(d.node, d.stamps[forMarker].watch)
	if !c.Exchange(now, stamps[forMarker], stamps[forSeat]) {
		return false
	}
	if now.Err() != nil || now.Val().UnixMicro() == 0 {
		return true
	}
	d.stamps[forMarker].stored, d.stamps[forSeat].stored = stamps[forMarker].Val(), stamps[forSeat].Val()
	d.times.add(lacking, d.node, process, now.Val().UnixMicro())
	return true
}

// takeAge credits a wait with the age of its stamp, or writes one, once the clocks are read. It returns false if the connection broke.
func (d *restartDelays) creditStamp(c Conn, kind delayKind) bool {
	s := &d.stamps[kind]
	if s.phase != readingClocks {
		return true
	}
	now, ok := d.times.timeFor(d.node, kind)
	if !ok {
		return true
	}
	age, ok := now.age(s.watch, s.stored)
	if !ok {
		return d.writeStamp(c, kind, s.watch.Format(now.stamp()), stampDone)
	}
	s.credit, s.phase = max(0, age-d.cfg.Clock.Mono().Sub(d.seen[kind])), stampDone
	d.settings.backdate(d.node, d.began(forMarker))
	d.times.finish(d.node, kind)
	return true
}

// writeStamp stores a stamp. If that is refused, or late, the next process waits in full. It returns false if the connection broke.
func (d *restartDelays) writeStamp(c Conn, kind delayKind, text string, next stampPhase) bool {
	s := &d.stamps[kind]
	if !c.Exchange(redis.NewCmd(context.Background(), "hset", d.cfg.KeysOf(d.node).State(), s.watch.Field(), text)) {
		return false
	}
	s.phase = next
	d.times.finish(d.node, kind)
	return true
}

// timeAndStamps returns the commands that read node i's clock, and the stamps of this nonce and of its claim.
func (cfg *config) timeAndStamps(i int, nonce protocol.Watch) (*redis.TimeCmd, [delayKinds]*redis.StringCmd) {
	ctx, key := context.Background(), cfg.KeysOf(i).State()
	return redis.NewTimeCmd(ctx, "time"), [...]*redis.StringCmd{
		forMarker: redis.NewStringCmd(ctx, "hget", key, nonce.Field()),
		forSeat:   redis.NewStringCmd(ctx, "hget", key, protocol.ClaimedField),
	}
}

// watchOf returns what our stamp on this marker counts for.
func (cfg *config) nonceWatch(m protocol.Marker, s serverinfo.Server) protocol.Watch {
	return protocol.Watch{Nonce: m, Run: s.Run, By: cfg.agreement}
}
