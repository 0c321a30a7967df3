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
	Vote   int    // which of its cluster's votes it is, from 0
}

// SlotOf returns the slot of one of a cluster's votes. It must not depend on the topology, or clients would disagree. Slots that are
// evenly apart are on different masters if those own equal ranges.
func SlotOf(prefix Keyspace, vote, votes int) Slot {
	number := (int(crc16(string(prefix))) + vote*Slots/votes) % Slots
	for n := 0; ; n++ { // every slot has a tag below 110 000
		if tag := strconv.Itoa(n); int(crc16(tag))%Slots == number {
			return Slot{Number: number, Tag: "{" + tag + "}", Vote: vote}
		}
	}
}

// InCluster returns whether s is a slot at all.
func (s Slot) InCluster() bool { return s.Tag != "" }

// Keys returns a keyspace as the node's server has it.
func (s Slot) Keys(k Keyspace) Keyspace { return Keyspace(s.Tag) + k }

// LockScript returns the lock script for the node's server.
func (s Slot) LockScript() *Script {
	if s.InCluster() {
		return &SlotLockScript
	}
	return &LockScript
}

// Messaging returns the commands that publish and subscribe. In a cluster only SPUBLISH tells whether anybody listens.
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
func crc16(text string) (sum uint16) {
	for i := range len(text) {
		sum ^= uint16(text[i]) << 8
		for range 8 {
			sum = sum<<1 ^ sum>>15*0x1021
		}
	}
	return sum
}
