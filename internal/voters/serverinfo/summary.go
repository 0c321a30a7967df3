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
}

// Summarize reads a reply to INFO.
func Summarize(text string) Summary {
	f := maps.Collect(rows(text))
	number := func(name string) int64 { return max(0, parseCount(f[name])) }
	name := cmp.Or(f["server_name"], "redis")
	return Summary{
		Version:   reason.Short(name + " " + cmp.Or(f[name+"_version"], f["redis_version"])),
		Role:      reason.Short(f["role"]),
		Replicas:  int(number("connected_slaves")),
		Memory:    number("used_memory"),
		MaxMemory: number("maxmemory"),
		Uptime:    time.Duration(number("uptime_in_seconds")) * time.Second,
	}
}

// fullMemory is the share of maxmemory from which on we warn, in percent.
const fullMemory = 80

// MemoryAdvice returns what to do if the server is nearly full, and otherwise nil.
func (s Summary) MemoryAdvice() error {
	if s.MaxMemory > 0 && s.Memory > s.MaxMemory/100*fullMemory {
		return reason.Format("%d %% of its maxmemory is in use: a full server grants no new locks, so raise maxmemory or find out what fills it",
			s.Memory*100/s.MaxMemory)
	}
	return nil
}
