package permit

const (
	fewQueues  = 32 // can be joined at any time
	rampGrowth = 4
)

// ramp limits how many queues a line joins between two scans: 32, then 128, 512 and the rest, for
// as long as no permit is free.
//
// To join all at once would be unstable. The nodes offer us each free permit whose queue we join,
// and until we have passed it on, others find it taken. So they join as well, and hundreds of free
// permits circulate as offers.
type ramp struct{ width, left int }

// step follows a scan.
func (r *ramp) step(allTaken bool) {
	if !allTaken {
		r.width = 0
	}
	r.width = min(max(fewQueues, r.width*rampGrowth), Most)
	r.left = r.width
}

// take returns how many of the missing queues may be joined now.
func (r *ramp) take(missing int) int {
	if missing <= fewQueues {
		return missing
	}
	n := min(missing, r.left)
	r.left -= n
	return n
}
