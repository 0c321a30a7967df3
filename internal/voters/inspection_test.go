package voters

import (
	"errors"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters/serverinfo"
	"github.com/stretchr/testify/require"
)

const thisRun = "a-" + serverinfo.NoPromotion

// replies returns an inspection of a healthy master in thisRun. info overrides fields of its INFO.
func replies(info string, m protocol.Marker, infoErr, markerErr error) []redis.Cmder {
	info = "role:master\nrun_id:a\nmaxmemory:0\nmaster_replid2:" + serverinfo.NoPromotion + "\n" + info
	missing := redis.NewStringResult("", redis.Nil)
	return []redis.Cmder{redis.NewStringResult(info, infoErr), redis.NewStringResult(string(m), markerErr), missing, missing}
}

func guardedAndNot() (guarded, unguarded *config) {
	o := Options{Nodes: []string{"n"}, Need: 1, Failover: time.Second}
	unguarded = newConfig(o)
	o.Guard = time.Minute
	return newConfig(o), unguarded
}

func TestWhichServersMustNotVote(t *testing.T) {
	const silent = "min_slaves_good_slaves:0\nconnected_slaves:1\nmaster_repl_offset:1\nslave0:state=online,offset=1,lag=2"
	guarded, unguarded := guardedAndNot()
	for fault, row := range map[string]struct {
		info               string
		infoErr, markerErr error
		extent             readExtent
		redial             bool
	}{
		"grant its user +info": {infoErr: errors.New("NOPERM"), extent: readNothing},
		"INFO failed":          {infoErr: errors.New("BUSY"), extent: readNothing},
		"state cannot be read": {markerErr: errors.New("WRONGTYPE"), extent: readServer},
		"a cluster node":       {info: "cluster_enabled:1", markerErr: errors.New("CLUSTERDOWN"), extent: readServer},
		"no run_id":            {info: "run_id:", extent: readAll},
		"would evict":          {info: "maxmemory:1\nmaxmemory_policy:allkeys-lru", extent: readAll},
		"not a master":         {info: "role:slave", extent: readAll, redial: true},
		"silent for 2s":        {info: silent, extent: readAll, redial: true},
	} {
		inspection := replies(row.info, "", row.infoErr, row.markerErr)
		got := guarded.parseInspection(0, inspection)
		require.ErrorContains(t, got.fault, fault)
		require.Equal(t, row.extent, got.extent, fault)
		require.Equal(t, row.redial, got.redial, fault)
		require.NoError(t, unguarded.parseInspection(0, inspection[:1]).fault, "without a guard: %s", fault)
	}
}

func TestWhatAMarkerMeans(t *testing.T) {
	const ours, theirs = "redlock/2 n=1 k=1 guard=60000 failover=1000 stripes=1024 run=", "redlock/2 n=3 k=2 guard=1 failover=0 stripes=1024 run="
	guarded, unguarded := guardedAndNot()
	for m, want := range map[protocol.Marker]struct {
		stage     markerStage
		author    authorKind
		unguarded bool // it votes for a pool without a guard
	}{
		"":                          {unmarked, noAuthor, true},
		ours + thisRun + " votes":   {hasVote, ownVote, false},
		ours + "a-forgotten votes":  {hasVote, ownVote, false},
		ours + "b-0 votes":          {otherRun, ownVote, false},
		ours + thisRun + " nonce=1": {hasNonce, ownNonce, false},
		theirs + thisRun + " votes": {hasNonce, foreignVote, false},
		theirs + thisRun + " new=1": {hasNonce, foreignNonce, false},
		protocol.Cleared(thisRun):   {cleared, clearedForUs, true},
		protocol.Cleared("b-0"):     {otherRun, noAuthor, true},
		protocol.Clearing(thisRun):  {hasNonce, ownNonce, true},
		"redlock/3":                 {otherRun, unknownFormat, false},
		"x":                         {otherRun, damaged, false},

		"redlock/1 n=1 k=1 guard=60000 stripes=1024 run=a steady": {legacy, ownNonce, false},
		"redlock/1 n=1 k=1 guard=60001 stripes=1024 run=a steady": {legacy, foreignVote, false},
	} {
		got := guarded.parseInspection(0, replies("", m, nil, nil))
		require.NoError(t, got.fault, m)
		require.Equal(t, want.stage, guarded.stageOf(m, got.server.Run), m)
		require.Equal(t, want.author, guarded.authorOf(got.stored, got.server, 0).kind, m)
		require.Equal(t, want.unguarded, unguarded.stageOf(m, got.server.Run) == hasVote, m)
	}
}

type brokenConn struct{}

func (brokenConn) ExchangeBlocking(time.Duration, ...redis.Cmder) bool { return false }

type noPool struct{}

func (noPool) BeganToWait(int)           {}
func (noPool) Wake()                     {}
func (noPool) ClockMissed(time.Duration) {}
func (noPool) IsIdle() bool              { return true }
func (noPool) Report(Event)              {}

// An idle pool does not look at its nodes, so what it knows may be old.
func TestANodeThatWasRepairedWhileThePoolWasIdleVotes(t *testing.T) {
	vs := New(Options{Nodes: []string{"n"}, Need: 1, Guard: time.Minute, Clock: clock.New(), Pool: noPool{}})
	vs.Gate.update(0, func(n *nodeEntry) { n.state, n.why = unfit, reason.Text("it would evict locks") })
	f := vs.Examine(0, brokenConn{}, replies("", vs.cfg.agreement.Vote(thisRun), nil, nil), cluster.Location{})
	vs.Judge([]*Finding{f})
	require.NoError(t, f.Why)
}

func ms(n int) time.Duration { return time.Duration(n) * time.Millisecond }

func TestAReadingOlderThanTheGuardIsNoBaseline(t *testing.T) {
	v := New(Options{Nodes: []string{"a"}, Need: 1, Guard: time.Minute, Clock: clock.New()}).Voter(0)
	require.True(t, v.CompareClock(ClockSample{Micros: 1}))
	require.True(t, v.CompareClock(ClockSample{Micros: time.Hour.Microseconds(), Asked: clock.At(time.Minute + 1), Heard: clock.At(time.Minute + 1)}))
}
