package protocol

import (
	"strconv"
	"strings"
)

// ResyncsField is the field of a node's state hash that holds its Resyncs.
const ResyncsField = "resyncs"

// Resyncs records how many full resynchronisations of a master's replicas are accounted for: the master has not been replaced during
// them, or has begun a wait since. It is the stored text, which may be empty or damaged:
//
//	<sync_full of INFO> run=<run_id>
//
// It names the process alone: the count is the process's, and a master that its replicas have left forgets its promotion.
type Resyncs string

// NewResyncs returns the record of a count in a process.
func NewResyncs(count int64, process string) Resyncs {
	return Resyncs(strconv.FormatInt(count, 10) + runInfix + process)
}

// Since returns by how much, at least, a process's count has risen since the record; 0 if the record is not about that process.
func (r Resyncs) Since(count int64, process string) int64 {
	text, ok := strings.CutSuffix(string(r), runInfix+process)
	then, err := strconv.ParseInt(text, 10, 64)
	switch {
	case !ok || err != nil || then < 0:
		return 0
	case count < then: // CONFIG RESETSTAT
		return count
	}
	return count - then
}
