package node

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node/dial"
)

// This file has rule 3 of the package's comment.

const (
	longestReplaceAfter = time.Second
	replaceEvery        = 10 * time.Second // a fleet's handshakes may be why the server is late
)

// replacer decides when to dial beside a connection that is silent. It is only for the goroutine of
// Run.
type replacer struct {
	// Read-only.
	timeout time.Duration // see Node.timeout
	box     *mailbox
	link    *link
	sender  *sender
	chooser *chooser
	lookups *lookups

	due      clock.Mono    // clock.Never unless a replacement is planned
	after    time.Duration // for how long the connection may be silent before a replacement
	bearable time.Duration // the limit from which after was drawn
	backoff  dial.Backoff  // the pause between replacements
}

// reset begins anew when the connection falls behind: only the requests that wait now, and later
// requests, say how much silence is bearable.
func (r *replacer) reset() {
	r.box.resetBearable(leastBearable(r.sender.requests()))
	r.bearable = clock.Forever
}

// cancel drops the planned replacement, until plan is called again.
func (r *replacer) cancel() { r.due = clock.Never }

// plan dials beside the connection if that is due. A lookup that is under way serves as
// well, and Node.followName takes the result of either.
func (r *replacer) plan(oldest *batch, now clock.Mono) {
	if bearable := r.box.bearableSilence(); bearable < r.bearable {
		r.bearable, r.after = bearable, dial.Jitter(bearable)
	}
	if r.bearable == clock.Forever || r.link.dialing != nil {
		return
	}
	silentSince := max(oldest.asked.Mono, r.sender.lastHeard)
	if r.sender.unproven { // or an overdue renewal would have a paused server dialled in a loop
		silentSince = max(silentSince, r.lookups.ended)
	}
	if due := max(silentSince.Add(r.after), r.backoff.Due(now)); due > now {
		r.due = due
		return
	}
	r.backoff.Pause(now, replaceEvery)
	r.lookups.start()
}

// noteDial takes the result of a lookup or a replacement, and may shorten the pause between
// replacements. That pause is for a server that is slow with handshakes, or holds up requests.
func (r *replacer) noteDial(made *dial.Result) {
	if made.Free || made.Prompt && !r.link.isBehind() || r.chooser.hasOvertaken(made) {
		r.backoff.Pause(made.Began, r.timeout)
	}
}

// bearableSilence returns after how long r wants a silent connection replaced. That leaves half of
// its wait for the new one, and most of a short lock's validity.
func (r *Request) bearableSilence() time.Duration {
	return min(max(r.Timeout/2, r.TTL/8), longestReplaceAfter)
}

// leastBearable returns the least bearableSilence of those requests for which somebody waits.
func leastBearable(requests []*Request) time.Duration {
	least := clock.Forever
	for _, r := range requests {
		if r.Timeout > 0 {
			least = min(least, r.bearableSilence())
		}
	}
	return least
}
