package protocol

import "strings"

// The library's own names are the key prefix, Reserved, and one of the other parts.
const (
	Reserved    = "redlock:"
	StatePart   = "node"
	QueuePart   = "queue:"
	ReadersPart = "readers:"
	TryPart     = "adopting:"
	CutPart     = "shortened:"
	ClockPart   = "clock"
	PermitPart  = "permit:"
	ChannelPart = "turn:"
)

// MaxPermits is the most permits that a semaphore has.
const MaxPermits = 1024

// Keyspace is a key prefix. It names every key and channel of the pools that share the prefix.
type Keyspace string

// Lock returns the key of a resource's lock. Its value is a token, an offer or SharedValue.
//
// The key never shares its bytes with resource, which servers such as fasthttp reuse after a call.
func (k Keyspace) Lock(resource string) string {
	if k == "" {
		return strings.Clone(resource)
	}
	return string(k) + resource
}

// Own returns a name that no lock can have.
func (k Keyspace) Own(name string) string { return string(k) + Reserved + name }

// State returns the key of the hash with a server's marker and fence counters.
func (k Keyspace) State() string { return k.Own(StatePart) }

// Queue returns the key of the sorted set of those who wait for a resource.
func (k Keyspace) Queue(resource string) string { return k.Own(QueuePart + k.Lock(resource)) }

// Readers returns the key of the sorted set of the tokens that share a resource.
func (k Keyspace) Readers(resource string) string { return k.Own(ReadersPart + k.Lock(resource)) }

// Channel returns the channel on which a process gets its wake-ups.
func (k Keyspace) Channel(process Waiter) string { return k.Own(ChannelPart + string(process)) }

// Pattern returns the SCAN pattern for the keys of the resources that match a pattern.
func (k Keyspace) Pattern(resources string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`).Replace(string(k)) + resources
}

// MayLock returns whether a key with our prefix can be that of a lock. Our own keys are none,
// except permits; nor is the state of another keyspace whose prefix begins with ours.
func (k Keyspace) MayLock(key string) bool {
	return strings.HasPrefix(key, k.Own(PermitPart)) || !strings.HasPrefix(key, k.Own("")) && !strings.HasSuffix(key, Reserved+StatePart)
}

const (
	// ReaderMark begins the token of a read lock, and ends the name of a waiter that reads.
	ReaderMark = "&"
	// SharedValue is the value of a key that readers share.
	SharedValue = ReaderMark + "readers"
)
