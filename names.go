package redlock

import (
	"slices"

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

func (n names) resources() []string { return slices.Clip(n[:len(n)/2]) }
func (n names) keys() []string      { return slices.Clip(n[len(n)/2:]) }
