package protocol

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
)

// The fields of a node's state hash, beside the fence counters. Clients compare the marker's text,
// so new state needs a field of its own, or a rolling deploy would shut clients out.
const (
	MarkerField = "marker"
	NoteField   = "note"
	ProbeField  = "probe" // always empty: writing it advances the replication offset
	// GuardField holds the GuardUse of the last client that wrote a marker, or counters without
	// one.
	GuardField = "guard"
	ReadyField = "ready" // the fence counter of Pool.Ready

	SinceField     = "since"     // the Stamp of a nonce
	ContestedField = "contested" // the same, by clients with other settings

	RosterField  = "roster"  // see package roster
	ClaimedField = "claimed" // the Stamp of the server's claim to a seat
)

// State is what the hash says about a node's vote.
type State struct {
	Marker Marker
	Roster string
	note   string
	Guard  GuardUse // only if ReadGuardUse was sent, too
}

// IsTentative returns whether the marker yields to a client without a restart guard.
func (s State) IsTentative() bool { return s.Guard == GuardTentative && s.Marker.IsNew() }

// ReadState returns the commands that read the hash with this key.
func ReadState(key string) []redis.Cmder {
	return []redis.Cmder{readField(key, MarkerField), readField(key, NoteField), ReadRoster(key)}
}

// ReadRoster returns a command that reads only the roster.
func ReadRoster(key string) *redis.StringCmd { return readField(key, RosterField) }

func readField(key, field string) *redis.StringCmd {
	return redis.NewStringCmd(context.Background(), "hget", key, field)
}

func readFields(key, first, second string) *redis.SliceCmd {
	return redis.NewSliceCmd(context.Background(), "hmget", key, first, second)
}

// valuesOf returns the values in a reply to readField or readFields; "" for one that it lacks.
func valuesOf(reply redis.Cmder) (values [2]string) {
	switch reply := reply.(type) {
	case *redis.StringCmd:
		values[0] = reply.Val()
	case *redis.SliceCmd:
		for i := range min(len(values), len(reply.Val())) {
			values[i], _ = reply.Val()[i].(string)
		}
	}
	return values
}

// ReadMarker returns a command that reads the marker as the lock script does for a pool without a
// guard, with the same ACL permission.
func ReadMarker(key string) redis.Cmder { return readFields(key, MarkerField, GuardField) }

// ParseState reads the replies to ReadState or ReadStateAndFollowing, or that to ReadMarker. It
// returns an error if the marker cannot be read.
func ParseState(replies []redis.Cmder) (State, error) {
	if fields, ok := replies[0].(*redis.SliceCmd); ok {
		values := valuesOf(fields)
		if s := (State{Marker: Marker(values[0]), Guard: GuardUse(values[1])}); !s.IsTentative() {
			return State{Marker: s.Marker}, fields.Err()
		}
		return State{}, nil
	}
	marker, err := replies[0].(*redis.StringCmd).Result()
	if err != nil && err != redis.Nil {
		return State{}, err
	}
	roster, err := replies[2].(*redis.StringCmd).Result()
	if err != nil && err != redis.Nil {
		return State{}, err
	}
	guard, err := ParseGuardUse(replies)
	if marker == "" && err != nil { // it must not pass for a new server
		return State{}, err
	}
	return State{Marker: Marker(marker), Roster: roster, note: valuesOf(replies[1])[0], Guard: guard}, nil
}

// Note is what a marker has no room for. It counts only for the marker that it names:
//
//	nodes=3 quarantine=0 for <marker>
type Note struct {
	Nodes      int           // of a cleared marker: how many nodes redlock init was given
	Quarantine time.Duration // of a nonce: foreign locks may be held for that long
}

const (
	noteLayout = "nodes=%d quarantine=%d"
	noteInfix  = " for "
)

// With returns the state that has m and its note.
func (m Marker) With(n Note) State {
	if n == (Note{}) {
		return State{Marker: m}
	}
	return State{Marker: m, note: fmt.Sprintf(noteLayout, n.Nodes, (n.Quarantine+time.Millisecond-1).Milliseconds()) + noteInfix + string(m)}
}

// Note returns the marker's note; none if the stored one is about another marker.
func (s State) Note() (n Note) {
	if text, ok := strings.CutSuffix(s.note, noteInfix+string(s.Marker)); ok {
		var ms int64
		_, _ = fmt.Sscanf(text, noteLayout, &n.Nodes, &ms)
		n.Quarantine = time.Duration(min(max(0, ms), clock.Forever.Milliseconds())) * time.Millisecond
	}
	return n
}

// Mark is a call of MarkScript: a compare-and-set of the marker. A nonce that replaces no marker is
// stored with other last digits, and so cannot have a note.
type Mark struct {
	Key      string // of the hash
	From, To State
	Counters map[string]string // by stripe: what the fence counters are raised to first
	Roster   Swap
}

// Swap is a compare-and-set of a text. The zero value compares and sets nothing.
type Swap struct{ From, To string }

// markReplaced is the reply of a Mark that found the expected marker. Any other is the marker that
// is there afterwards.
const markReplaced = 1

// Commands returns the call, and a read of what its reply leaves out. The script must be loaded.
func (m Mark) Commands() []redis.Cmder {
	args := []any{"evalsha", MarkScript().Digest, 1, m.Key, string(m.From.Marker), string(m.To.Marker)}
	if m.Roster != (Swap{}) {
		args = append(args, RosterField, m.Roster.From, m.Roster.To)
	}
	for stripe, counter := range m.Counters {
		args = append(args, stripe, counter)
	}
	if m.To.note != m.From.note {
		args = append(args, NoteField, m.To.note)
	}
	switch {
	case m.To.IsTentative() && m.From.Marker == "":
		args = append(args, GuardField, string(GuardTentative))
	case m.To.IsTentative(): // only the roster changes
	case !m.To.Marker.AdmitsUnguarded() || m.From.Guard == GuardOn:
		// redlock init may overwrite the only other trace, see guard.lua.
		args = append(args, GuardField, string(GuardOn))
	}
	return []redis.Cmder{redis.NewCmd(context.Background(), args...), readField(m.Key, NoteField), ReadRoster(m.Key)}
}

// Result reads the replies to Commands. It returns the state after the call, and whether the call
// wrote it.
func (m Mark) Result(replies []redis.Cmder) (now State, replaced bool, err error) {
	reply, err := replies[0].(*redis.Cmd).Result()
	roster, unread := replies[2].(*redis.StringCmd).Result()
	if unread != redis.Nil {
		err = cmp.Or(err, unread)
	}
	if err == nil && reply == int64(markReplaced) {
		m.To.Roster = roster
		return m.To, true, nil
	}
	there, _ := reply.(string)
	now = State{Marker: Marker(there), Roster: roster, note: replies[1].(*redis.StringCmd).Val()}
	if m.To.IsTentative() { // ours, or perhaps another pool's: the next inspection tells
		now.Guard = GuardTentative
	}
	return now, now.Marker.isSalted(m.To.Marker), err
}
