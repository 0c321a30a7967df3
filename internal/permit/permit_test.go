package permit

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

func TestNamesAreAStoredFormat(t *testing.T) {
	for i, stored := range map[int]string{0: "a:1", 1: "redlock:permit:0001:a:1", Most - 1: "redlock:permit:1023:a:1"} {
		require.Equal(t, stored, Name("a:1", i))
		semaphore, number := Parse(stored)
		require.Equal(t, []any{"a:1", i}, []any{semaphore, number})
	}
	for _, other := range []string{"", "0001", "0000:a", "1:a", "+001:a", "-001:a", "1024:a"} {
		semaphore, number := Parse(stem + other)
		require.Equal(t, []any{stem + other, 0}, []any{semaphore, number})
	}
}

func TestAViewOfTwoPermitsOnThreeNodes(t *testing.T) {
	type answers = [][]time.Duration
	for name, c := range map[string]struct {
		answers
		want   view
		enough bool
	}{
		"one answer":            {answers{{0, 5}}, view{unknown: []int{0, 1}, freeIn: clock.Forever}, false},
		"one is free":           {answers{{0, 5}, {0, 0}}, view{free: []int{0}, unknown: []int{1}, quorate: true}, true},
		"both are held":         {answers{{3, 5}, {4, 5}}, view{full: true, quorate: true, freeIn: 4}, true},
		"the last node decides": {answers{{3, 5}, {0, 5}}, view{unknown: []int{0}, quorate: true, freeIn: 3}, false},
		"a holder is moving":    {answers{{3, 0}, {3, 5}, {0, 5}}, view{quorate: true, freeIn: 3}, true},
	} {
		v := newView(c.answers, 2, 2, 3)
		require.Equal(t, c.want, v, name)
		require.Equal(t, c.enough, v.isEnough(), name)
	}
}

func TestTheOffersOfItsOwnReleasesMakeNoRoundDue(t *testing.T) {
	const now = clock.Mono(time.Second)
	var q queue
	q.begin("a place")
	q.offered(0, true, 2, now)
	q.offered(1, true, 2, now)
	require.Equal(t, clock.Never, q.due)

	q.begin("a place")
	q.offered(0, false, 2, now)
	require.Equal(t, now.Add(awaitOffers), q.due)
	q.offered(1, true, 2, now)
	require.Zero(t, q.due)
}
