package permit

import (
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// If all queues of a semaphore have the same order, the earliest process gets every offer. It takes
// one permit and passes the rest on, so the semaphore serves one process per round trip, however
// many permits are free.
//
// So the queues form lanes, and a process joins each lane with its arrival time plus a random
// delay. The lanes then have different processes at their heads. Each lane costs a request to join,
// and the delay loosens the order, so a line does this only while offers pile up.
const (
	lanes        = 16
	spreadTrips  = 12                     // the longest delay, in round trips
	widestSpread = 250 * time.Millisecond // and at most
)

// spreadAfter returns the longest delay of a place, after a scan that has taken so long and has
// found so many permits on offer.
func spreadAfter(roundTrip time.Duration, offers int) time.Duration {
	if offers < 2 {
		return 0
	}
	return min(spreadTrips*roundTrip, widestSpread)
}

// placesInLanes returns a place for each lane. The first lane has no delay, because its first
// permit is the ordinary lock, whose queue Inspect shows.
func placesInLanes(arrival protocol.Place, spread time.Duration) (places [lanes]protocol.Place) {
	for i := range places {
		if places[i] = arrival; i > 0 && spread > 0 {
			places[i] = protocol.NewPlace(uint64(arrival.Since().Add(rand.N(spread)).UnixMicro()), arrival.Waiter())
		}
	}
	return places
}
