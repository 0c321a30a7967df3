package protocol

import (
	"strconv"
	"strings"
)

// Slots is how many hash slots a Redis Cluster has.
const Slots = 16384

// Slot is a hash slot that is a node. The zero value stands for a standalone server.
type Slot struct {
	Number int
	Tag    string // the hash tag before every key and channel, such as {42}
	Index  int    // among the slots of its cluster that are nodes, from 0
}

// SlotOf returns the slot of one of a cluster's votes. It must not depend on the topology, or
// clients would disagree. Slots that are evenly apart are on different masters if those own equal
// ranges.
func SlotOf(prefix Keyspace, vote, votes int) Slot {
	number := (prefix.FirstSlot() + vote*Slots/votes) % Slots
	var digits [8]byte
	for n := int64(0); ; n++ { // every slot has a tag below 110 000
		if tag := strconv.AppendInt(digits[:0], n, 10); int(crc16(tag))%Slots == number {
			return Slot{Number: number, Tag: "{" + string(tag) + "}", Index: vote}
		}
	}
}

// FirstSlot returns the number of the first vote's slot, from which the others follow.
func (k Keyspace) FirstSlot() int { return int(crc16(k)) % Slots }

// InCluster returns whether s is a slot at all.
func (s Slot) InCluster() bool { return s.Tag != "" }

// Keys returns a keyspace as the node's server has it.
func (s Slot) Keys(k Keyspace) Keyspace { return Keyspace(s.Tag) + k }

// LockScript returns the lock script for the node's server.
func (s Slot) LockScript() *Script {
	if s.InCluster() {
		return SlotLockScript()
	}
	return LockScript()
}

// Messaging returns the commands that publish and subscribe. In a cluster only SPUBLISH tells
// whether anybody listens.
func (s Slot) Messaging() (publish, subscribe string) {
	if s.InCluster() {
		return "spublish", "ssubscribe"
	}
	return "publish", "subscribe"
}

// Untag returns a wake-up from the node's server with the bare key.
func (s Slot) Untag(wakeUp string) string {
	parts := strings.SplitN(wakeUp, " ", 3)
	parts[len(parts)-1] = strings.TrimPrefix(parts[len(parts)-1], s.Tag)
	return strings.Join(parts, " ")
}

// crc16 is CRC-16/XMODEM, by which a cluster assigns keys to slots.
func crc16[T ~string | ~[]byte](text T) (sum uint16) {
	for i := range len(text) {
		top := sum>>8 ^ uint16(text[i])
		top ^= top >> 4
		// This is the polynomial x^16 + x^12 + x^5 + 1, a byte at a time.
		sum = sum<<8 ^ top<<12 ^ top<<5 ^ top
	}
	return sum
}
