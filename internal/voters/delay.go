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

// A node can be in two restart delays at once: that of its nonce (rule 4 of docs/safety.md), and
// that of its claim to a seat in the roster (rule 7). This file keeps the time at which each began.
//
// A pool can always measure a delay from when it first saw the nonce, or saw that the claim had its
// witnesses. But a short-lived process would then never see one end. So the first process stores a
// stamp on the server, a time of day at which the delay was already running, and later ones take
// the stamp's age off their delay as a credit. delay_stamp.go says why that is safe. Each stamp is
// dealt with once:
//
//	stampUnread --> readingClocks --(a majority's clocks are read)--> credit a valid stamp, or write one --> stampDone

// restartDelays knows since when a node has waited for its marker, and for its seat. It reads and
// writes the stamps that tell.
type restartDelays struct {
	cfg      *config
	node     int
	times    *timeCollector
	settings *settingsCheck

	// seen is when this pool first saw the marker, and when it first saw that the claim had its
	// witnesses.
	seen   [delayKinds]clock.Mono
	stamps [delayKinds]stampProgress
}

// delayKind tells a node's two restart delays apart.
type delayKind uint8

const (
	forMarker  delayKind = iota // the delay of its nonce
	forSeat                     // the delay of its claim to a seat
	delayKinds                  // how many kinds there are
)

// stampProgress is how far the stamp of one nonce or claim has been dealt with.
type stampProgress struct {
	watch  protocol.Watch // the nonce or claim, run and settings that a stamp must be of
	phase  stampPhase
	stored string        // the server's stamp, once its clock has been read
	credit time.Duration // how much of the delay was over when we first saw it
}

// stampPhase is a step in dealing with a stamp.
type stampPhase uint8

const (
	stampUnread   stampPhase = iota // nothing has been done
	readingClocks                   // the nodes' times are being collected
	stampDone                       // it was credited or written, or is not to be trusted
	stampErased                     // we have erased it; it is written anew once it is usable again
)

// stampUse is what a pool does with the stamp of a node, see settingsCheck.stampUse.
type stampUse uint8

const (
	leaveStamp stampUse = iota // neither read nor write it
	useStamp                   // take credit for it, or write one if there is none
	eraseStamp                 // the delay must not count as begun
)

// start notes that this pool sees a delay running for the first time.
func (d *restartDelays) start(kind delayKind) { d.seen[kind] = d.cfg.Clock.Mono() }

// restartForMarker begins the nonce's delay anew, without credit, although the nonce is the same.
// It also forgets which nonce that is, so call watch afterwards.
func (d *restartDelays) restartForMarker(now clock.Mono) {
	d.seen[forMarker], d.stamps[forMarker] = now, stampProgress{}
}

// restartRunning begins those delays anew that are running, by the stages of the node's marker and
// seat, for this pool alone. It is for a server whose clock seems to have stepped back: ours may
// have jumped ahead instead, which would end a delay early. The stamps were measured by the same
// clocks, so they give no credit either.
func (d *restartDelays) restartRunning(stage markerStage, seated roster.Stage) {
	for kind, running := range [delayKinds]bool{forMarker: stage == hasNonce, forSeat: seated == roster.Claiming} {
		if s := &d.stamps[kind]; running {
			d.start(delayKind(kind))
			s.credit, s.phase = 0, stampDone
			d.times.drop(d.node, delayKind(kind))
		}
	}
}

// watch says which nonce or claim a delay is for. If it is another one than before, the credit of
// the last is gone.
func (d *restartDelays) watch(kind delayKind, what protocol.Watch) {
	if s := &d.stamps[kind]; s.watch != what {
		*s = stampProgress{watch: what}
		d.times.drop(d.node, kind)
	}
}

// firstSeen returns when this pool first saw the delay running, which is the time of start.
func (d *restartDelays) firstSeen(kind delayKind) clock.Mono { return d.seen[kind] }

// began returns since when a delay is known to have been running: firstSeen, less the credit of its
// stamp.
func (d *restartDelays) began(kind delayKind) clock.Mono {
	return d.seen[kind].Add(-d.stamps[kind].credit)
}

// mayShorten returns whether a stamp may shorten the node's delay in a moment, given the stages of
// its marker and seat. That is so while the stamp of a running delay has not been dealt with, but
// for at most two node timeouts after the marker was first seen.
func (d *restartDelays) mayShorten(stage markerStage, seated roster.Stage) bool {
	nonce := d.stamps[forMarker].phase < stampDone && stage == hasNonce
	claim := d.stamps[forSeat].phase < stampDone && seated == roster.Claiming
	return (nonce || claim) && d.cfg.Clock.Mono() < d.seen[forMarker].Add(2*d.cfg.BaseTimeout)
}

// stepStamps takes the next step with the stamps of the node's nonce and claim. It also reads the
// clock of the node's server, whose run_id is process, if any node needs it for a stamp. stage is
// that of the node's marker. It returns false if the connection broke.
func (d *restartDelays) stepStamps(c Conn, stage markerStage, process string) bool {
	// 1. Decide what to do with each stamp. Erase it, or ask all nodes for their times.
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

	// 2. Give this node's time to all who have asked.
	if !d.contributeTime(c, process) {
		return false
	}

	// 3. If enough nodes have given theirs, credit or write the stamps.
	for kind := range delayKinds {
		if uses[kind] == useStamp && !d.creditStamp(c, kind) {
			return false
		}
	}
	return true
}

// contributeTime reads the server's clock for all collections of times that lack it, whichever node
// they are for, and reads the server's own stamps in the same pipeline. A server that refuses TIME
// contributes nothing. It returns false if the connection broke.
func (d *restartDelays) contributeTime(c Conn, process string) bool {
	// The collections are chosen before the clock is read. One that opens meanwhile is for a nonce
	// that may be younger than this reading.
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

// creditStamp credits a delay with the age of its stamp, once enough clocks are read. If the server
// has no valid stamp, it writes one for later processes. It returns false if the connection broke.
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
	// The age includes the time since we first saw the delay, which is counted already.
	s.credit, s.phase = max(0, age-d.cfg.Clock.Mono().Sub(d.seen[kind])), stampDone
	d.settings.backdate(d.node, d.began(forMarker))
	d.times.finish(d.node, kind)
	return true
}

// writeStamp stores a stamp, or erases it with an empty text, and moves on to the next phase. The
// reply is not checked: if the write is refused or late, the next process only waits in full. It
// returns false if the connection broke.
func (d *restartDelays) writeStamp(c Conn, kind delayKind, text string, next stampPhase) bool {
	s := &d.stamps[kind]
	if !c.Exchange(redis.NewCmd(context.Background(), "hset", d.cfg.KeysOf(d.node).State(), s.watch.Field(), text)) {
		return false
	}
	s.phase = next
	d.times.finish(d.node, kind)
	return true
}

// timeAndStamps returns the commands that read node i's clock, the stamp of this nonce, and the
// stamp of the node's claim.
func (cfg *config) timeAndStamps(i int, nonce protocol.Watch) (*redis.TimeCmd, [delayKinds]*redis.StringCmd) {
	ctx, key := context.Background(), cfg.KeysOf(i).State()
	return redis.NewTimeCmd(ctx, "time"), [...]*redis.StringCmd{
		forMarker: redis.NewStringCmd(ctx, "hget", key, nonce.Field()),
		forSeat:   redis.NewStringCmd(ctx, "hget", key, protocol.ClaimedField),
	}
}

// nonceWatch returns what our stamp of a nonce is bound to: that nonce, the server's run and our
// settings.
func (cfg *config) nonceWatch(m protocol.Marker, s serverinfo.Server) protocol.Watch {
	return protocol.Watch{Nonce: m, Run: s.Run, By: cfg.agreement}
}
