package redlock

import (
	"slices"
	"strings"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Limits on what can be locked.
const (
	maxResource  = 64 << 10 // bytes of one name
	maxResources = 1024     // names in one MultiLock
	// maxNames limits the total bytes of the names in one call. A server blocks for 7 ms at this
	// size, and for 500 ms at 16 MiB.
	maxNames = 256 << 10
)

// checkResources validates resource names, and returns a sorted copy without duplicates.
func checkResources(resources []string) ([]string, error) {
	if len(resources) == 0 {
		return nil, usageError("no resources: name at least one")
	}
	if len(resources) > maxResources {
		return nil, usageError("%d resources: at most %d can be locked together", len(resources), maxResources)
	}
	size := 0
	for _, r := range resources {
		size += len(r)
		switch {
		case r == "":
			return nil, usageError("a resource's name is empty")
		case len(r) > maxResource:
			return nil, usageError("resource %s: at most %d bytes; use a hash of the name", reason.Quote(r), maxResource)
		case strings.HasPrefix(r, protocol.Reserved):
			return nil, usageError("resource %s: names that begin with %q are this library's own", reason.Quote(r), protocol.Reserved)
		}
	}
	if size > maxNames {
		return nil, usageError("%d resources with names of %d bytes together: at most %d, or they would keep the nodes from everybody else; use a hash of each name",
			len(resources), size, maxNames)
	}
	sorted := append(make([]string, 0, 2*len(resources)), resources...) // NewNames appends the keys
	slices.Sort(sorted)
	return slices.Compact(sorted), nil
}
