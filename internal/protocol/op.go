// Package protocol defines what clients and Redis servers exchange: operations, replies, the names
// of keys and channels, and the scripts that run on the servers. It encodes and decodes, and does
// no I/O.
//
// Clients of different releases share the servers. So what is stored or published there must keep
// its format.
package protocol

// Op is an operation of the lock script.
type Op uint8

// The operations, by family.
const (
	Acquire Op = iota // takes keys that are free, or offered to its place or a later one
	Adopt             // takes keys from another token, and may give them back
	Handoff           // takes keys from another token for good; their expiry may get shorter
	Follow            // takes the free keys, and counts those that a holder in this pool will pass on

	Renew    // extends keys, and sets missing ones again
	Prolong  // extends keys, but never sets a missing one
	Lengthen // a Renew that never shortens an expiry
	Hold     // the Renew of a lock whose work is over: it may shorten the key of readers, too
	Shorten  // a Hold that work relies on: a second copy of it shortens nothing

	Release // frees the keys that hold the token, and offers them to the next waiter
	Unlock  // a Release that also reports whether the keys held the token

	Pass // a Release without a token: it changes the queues, and passes offers on
	Peek // reads how long keys will last
)

var opNames = [...]string{
	Acquire: "acquire", Adopt: "adopt", Handoff: "handoff", Follow: "follow",
	Renew: "renew", Prolong: "prolong", Lengthen: "lengthen", Hold: "hold", Shorten: "shorten",
	Release: "release", Unlock: "unlock",
	Pass: "release", Peek: "peek",
}

// String returns the operation's name in the script.
func (o Op) String() string { return opNames[o] }

// Family returns Acquire, Renew or Release for their variants, and otherwise o. Errors, events and
// logs name the family.
func (o Op) Family() Op {
	switch o {
	case Adopt, Handoff, Follow:
		return Acquire
	case Prolong, Lengthen, Hold, Shorten:
		return Renew
	case Unlock:
		return Release
	}
	return o
}

// Acquires returns whether o gives keys to a new token, with a new fence.
func (o Op) Acquires() bool { return o.Family() == Acquire }

// Renews returns whether o extends the keys of a token.
func (o Op) Renews() bool { return o.Family() == Renew }

// Releases returns whether o removes a token. Pass has none.
func (o Op) Releases() bool { return o.Family() == Release }

// MayCreate returns whether o can leave a token in a key. The server refuses such a request if it
// arrives too late.
func (o Op) MayCreate() bool { return o.Acquires() || o.Renews() }

// NeedsKey returns whether o is denied where a key is missing: it continues a lock that is handed
// off.
func (o Op) NeedsKey() bool { return o == Adopt || o == Handoff || o == Prolong }
