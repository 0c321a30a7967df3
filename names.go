package redlock

import (
	"slices"

	"github.com/redlock/redlock/internal/permit"
	"github.com/redlock/redlock/internal/protocol"
)

// names is what a lock covers: its resources, sorted, and then the key of each. It is read-only.
type names []string

// newNames takes over a result of checkResources. Each resource becomes the end of its key, so that a lock stores its bytes once.
func newNames(resources []string, keyspace protocol.Keyspace) names {
	n := names(slices.Grow(resources, len(resources)))
	for i, resource := range resources {
		key := keyspace.Lock(resource)
		n = append(n, key)
		n[i] = key[len(key)-len(resource):]
	}
	return n
}

// permitNames returns the names of one permit. Callers see the name of the semaphore, and only the key tells the permits apart.
func permitNames(semaphore string, i int, keyspace protocol.Keyspace) names {
	return names{semaphore, keyspace.Lock(permit.Name(semaphore, i))}
}

// stored returns the resources under the names that the nodes know.
func (n names) stored(keyspace protocol.Keyspace) []string {
	if first := n.keys()[0][len(keyspace):]; len(first) != len(n[0]) {
		return []string{first}
	}
	return n.resources()
}

// permit returns the number of a permit; 0 for other locks.
func (n names) permit(keyspace protocol.Keyspace) int {
	_, i := permit.Parse(n.stored(keyspace)[0])
	return i
}

func (n names) resources() []string { return slices.Clip(n[:len(n)/2]) }
func (n names) keys() []string      { return slices.Clip(n[len(n)/2:]) }
