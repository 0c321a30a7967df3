package serverinfo

import (
	"cmp"
	"maps"
	"time"

	"github.com/redlock/redlock/internal/reason"
)

// Summary is what INFO says to people.
type Summary struct {
	Version   string // "redis 7.0.15"
	Role      string // "master"
	Replicas  int
	Memory    int64 // bytes in use
	MaxMemory int64 // bytes that it may use; 0: no limit
	Uptime    time.Duration

	// evictsBy is the policy by which the server evicts keys when it is full; empty if it does not,
	// or does not say.
	evictsBy string
}

// Summarize reads a reply to INFO.
func Summarize(text string) Summary {
	f := maps.Collect(rows(text))
	number := func(name string) int64 { return max(0, parseCount(f[name])) }
	name := cmp.Or(f["server_name"], "redis")
	s := Summary{
		Role:      reason.Short(f["role"]),
		Replicas:  int(number("connected_slaves")),
		Memory:    number("used_memory"),
		MaxMemory: number("maxmemory"),
		Uptime:    time.Duration(number("uptime_in_seconds")) * time.Second,
	}
	if version := cmp.Or(f[name+"_version"], f["redis_version"]); version != "" {
		s.Version = reason.Short(name + " " + version)
	}
	if policy := f["maxmemory_policy"]; mayEvict(f["maxmemory"], policy) != nil {
		s.evictsBy = reason.Short(policy)
	}
	return s
}

// fullMemory is the share of maxmemory from which on we warn, in percent.
const fullMemory = 80

// MemoryAdvice returns what to do if the server evicts locks or is nearly full, and otherwise nil.
// The volatile policies evict locks, too, because each has an expiry.
func (s Summary) MemoryAdvice() error {
	switch {
	case s.evictsBy != "":
		return reason.Format("it evicts locks when it is full (maxmemory-policy %s), and each can then get a second owner: %s", s.evictsBy, ownServer)
	case s.MaxMemory > 0 && s.Memory > s.MaxMemory/100*fullMemory:
		return reason.Format("%d %% of its maxmemory is in use: a full server grants no new locks, so raise maxmemory or find out what fills it",
			s.Memory*100/s.MaxMemory)
	}
	return nil
}
