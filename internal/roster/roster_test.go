package roster

import (
	"slices"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

const (
	term  = 15 * time.Second
	guard = 30 * time.Second

	a, b, c, d ID = 0xa, 0xb, 0xc, 0xd // runs
)

var (
	names   = []string{"a:1", "b:1", "c:1"}
	founded = time.UnixMilli(1_700_000_000_000)
	later   = founded.Add(time.Hour)
	first   = Bootstrap(names, []ID{a, b, c}, nil, founded)
)

func at(d time.Duration) clock.Instant { return clock.At(d) }

// tableOf returns a table that has read the first rosters of a and b, and this text on the third
// server.
func tableOf(run ID, text string) *SeatTable {
	t := NewSeatTable(names, term, guard)
	t.Read(0, Reading{Run: a, Text: first[0].String()}, clockAt(0))
	t.Read(1, Reading{Run: b, Text: first[1].String()}, clockAt(0))
	t.Read(2, Reading{Run: run, Server: protocol.ServerID(run), Text: text}, clockAt(0))
	return t
}

// step writes what node i lacks, if anything, and reads it.
func (t *SeatTable) step(i int, present []Presence, now time.Duration) {
	r := t.nodes[i].Reading
	if w := t.NextWrite(i, present, later); w != (protocol.Swap{}) {
		r.Text = w.To
	}
	r.Asked = at(now)
	t.Read(i, r, func() clock.Instant { return r.Asked })
}

// eviction returns the roster of a after d has claimed the seat of c.
func eviction() string {
	t, present := tableOf(d, ""), []Presence{Voting, Voting, Waiting}
	t.step(2, present, 0)
	return t.NextWrite(0, present, later).To
}

func TestTheStoredFormatStays(t *testing.T) {
	const stored = "roster/1 1.0.18bcfe56800.b.ffbaf31912cd9294.1 " +
		"18bcfe56800.a.e661e41904a09e69.1 18bcfe56800.b.ffbaf31912cd9294.1 18bcfe56800.c.f69742190d7ddbeb.1 1e609ddf"
	require.Equal(t, stored, first[1].String())
	got, err := Parse(stored, 3)
	require.NoError(t, err)
	require.Equal(t, first[1], got)

	got, err = Parse(stored, 5)
	require.NoError(t, err)
	require.Zero(t, got, "it is of other settings")
}

func TestEveryChangedByteAndEveryCutIsNoticed(t *testing.T) {
	text := first[0].String()
	for i := 1; i < len(text); i++ {
		for _, bad := range []string{text[:i], text[:i] + string(text[i]^1) + text[i+1:]} {
			_, err := Parse(bad, 3)
			require.Error(t, err, bad)
		}
	}
}

// Whatever has a valid checksum, the server gets a claim that can be read again.
func FuzzNoRosterShutsAServerOut(f *testing.F) {
	f.Add("0.0.0.0.0.0 0.0.0.0 0.0.0.0 0.0.0.0")
	f.Add("9.1.1.d.1.2 1.a.1.1 1.b.1.1 1.d.1.2")
	f.Add("2.1.1.d.1.2 1.a.1.1 1.a.1.1 ffffffffffffffff.c.1.9")
	f.Add("2.1.1.d.1.2 1.a.1.1 1.b.1.1 fffffffffffffff.c.1.2")
	f.Fuzz(func(t *testing.T, fields string) {
		table := tableOf(d, format+fields+checksum(format+fields))
		table.step(2, []Presence{Voting, Voting, Waiting}, 0)
		require.Greater(t, table.Status(2, d).Stage, Unseated)
	})
}

func TestAWaitBeginsWhenAMajorityOfOthersWasReadAgain(t *testing.T) {
	table, present := tableOf(d, ""), []Presence{Voting, Voting, Waiting}
	table.step(2, present, 1)
	claim := table.Status(2, d).Record
	table.step(0, present, 2)
	require.Equal(t, ClaimPending, table.CheckClaim(2, claim, present, 3), "one witness is enough")
	require.Equal(t, ClaimPending, table.CheckClaim(2, claim, []Presence{Voting, Connecting, Waiting}, 3), "the fallback does not wait for a slow node")
	table.step(1, present, 3)
	require.Equal(t, ClaimStored, table.CheckClaim(2, claim, present, 4))
	for i := range 2 {
		require.Equal(t, ClaimPending, table.CheckClaim(2, claim, present, 5), "a witness is not read again")
		require.True(t, table.NeedsReread(i))
		table.step(i, present, 5)
	}
	require.Equal(t, ClaimWitnessed, table.CheckClaim(2, claim, present, 6))
}

func TestAPoolThatIsCutOffBeginsNoWait(t *testing.T) {
	table, alone := tableOf(d, ""), []Presence{Unavailable, Unavailable, Waiting}
	require.Zero(t, table.NextWrite(2, alone, later))
	table.step(2, []Presence{Voting, Voting, Waiting}, 0)
	require.Equal(t, ClaimPending, table.CheckClaim(2, table.Status(2, d).Record, alone, 1), "no witness is enough")
}

func TestAWaitServesOnlyItsOwnClaim(t *testing.T) {
	table := tableOf(d, "")
	table.step(2, []Presence{Voting, Voting, Waiting}, 0)
	claim := table.Status(2, d).Record
	_, ok := table.WriteWithVote(2, claim)
	require.True(t, ok)
	claim.Generation--
	_, ok = table.WriteWithVote(2, claim)
	require.False(t, ok, "the wait for an earlier claim counts")
}

func TestAPoolRemembersAnEvictionThatTheServersForget(t *testing.T) {
	table := tableOf(c, first[2].String())
	table.Read(0, Reading{Run: a, Text: eviction()}, clockAt(1))
	table.Read(0, Reading{Run: a}, clockAt(2))
	require.False(t, table.Status(2, c).Counts(), "the eviction is forgotten")
}

// Seat by seat, the later records would let a and the stranger count together, and evict b.
func TestTheRosterOfAnotherSetIsNotMerged(t *testing.T) {
	foreign := Bootstrap(names, []ID{1, 2, d}, nil, later)[2]
	foreign.Seats[0].Generation = 1
	table := NewSeatTable(names, term, guard)
	table.Read(2, Reading{Run: d, Text: foreign.String(), Votes: true}, clockAt(0))
	table.Read(0, Reading{Run: a, Text: first[0].String(), Votes: true}, clockAt(0))
	require.False(t, table.Status(0, a).Counts() && table.Status(2, d).Counts(), "a stranger makes a quorum")
	table.Read(1, Reading{Run: b, Text: first[1].String(), Votes: true}, clockAt(0))
	require.Equal(t, []Stage{Seated, Seated, Unseated}, []Stage{table.Status(0, a).Stage, table.Status(1, b).Stage, table.Status(2, d).Stage})
}

func TestOnlyAServerThatVotesTakesAVacantSeat(t *testing.T) {
	table, present := NewSeatTable(names, term, guard), []Presence{Voting, Voting, Waiting}
	for i, run := range []ID{a, b, d} {
		table.Read(i, Reading{Run: run, Votes: run != d}, clockAt(0))
	}
	table.step(0, present, 0)
	table.step(2, present, 0)
	require.Equal(t, Record{1, a, IDOf(names[0]), EntryFirst}, table.Status(0, a).Record)
	require.Equal(t, Claiming, table.Status(2, d).Stage, "a server without a vote takes a vacant seat")
}

func TestOnlyAnEvictionThatIsSeenLateLeavesALapse(t *testing.T) {
	for seen, want := range map[time.Duration][]Lapse{term - 1: nil, term + 5: {{Node: 2, From: at(term), Until: clock.Mono(term + 5)}}} {
		table := tableOf(c, first[2].String())
		table.Read(0, Reading{Run: a, Text: eviction(), Asked: at(seen)}, clockAt(seen))
		require.Equal(t, want, table.Lapses())
	}
	lapse := Lapse{Node: 2, From: at(10), Until: 20}
	for sent, want := range map[time.Duration]bool{10: false, 11: true, 20: true, 21: false} {
		require.Equal(t, want, lapse.Covers(protocol.UnknownServer, at(sent)))
	}
}

func TestARunThatLeavesItsNodeUnwitnessedLeavesALapse(t *testing.T) {
	const serverC, serverD = protocol.ServerID(c), protocol.ServerID(d)
	seatedC, seatedD := first[2].String(), Bootstrap(names, []ID{a, b, d}, nil, later)[2].String()
	for name, row := range map[string]struct {
		before string // the roster of c
		node   int
		next   Reading
	}{
		"its successor has the seat":      {seatedC, 2, Reading{Run: d, Server: serverD, Text: seatedD, Votes: true}},
		"its successor has none":          {seatedC, 2, Reading{Run: d, Server: serverD}},
		"its server has another run":      {seatedC, 2, Reading{Run: d, Server: serverC, Text: seatedD, Votes: true}},
		"it had no vote, but may bridge":  {"damaged", 2, Reading{Run: d, Server: serverD, Text: seatedD, Votes: true}},
		"it answers under the first name": {"damaged", 0, Reading{Run: c, Server: serverC, Text: "damaged"}},
	} {
		early, late := tableOf(c, row.before), tableOf(c, row.before)
		early.Read(row.node, row.next, clockAt(term-1))
		require.Empty(t, early.Lapses(), name)

		late.Read(row.node, row.next, clockAt(term+5))
		voids := func(server protocol.ServerID) bool {
			return slices.ContainsFunc(late.Lapses(), func(l Lapse) bool { return l.Node == 2 && l.Covers(server, at(term+1)) })
		}
		require.True(t, voids(serverC), "its answers count, if %s", name)
		if row.next.Server == serverD {
			require.False(t, voids(serverD), "its successor's answers are void, if %s", name)
		}
	}
}

// With an earlier reading of the clock, the evicted server could be asked, and counted, after the
// end of its lapse.
func TestALapseEndsOnlyWhenTheOldStatusIsOutOfReach(t *testing.T) {
	table, unlocked := tableOf(c, first[2].String()), false
	table.Read(0, Reading{Run: a, Text: eviction(), Asked: at(2 * term)}, func() clock.Instant {
		if unlocked = table.mu.TryLock(); unlocked {
			table.mu.Unlock()
		}
		return at(2 * term)
	})
	require.False(t, unlocked, "the old status can still be read")
	require.Len(t, table.Lapses(), 1)
}

func clockAt(now time.Duration) func() clock.Instant { return func() clock.Instant { return at(now) } }
