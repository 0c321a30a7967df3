// Package roundtrips counts how many round trips a busy resource needs for each owner, beside
// redsync. Its Redis servers and its PostgreSQL are fakes in virtual time, which only the network
// delays. So the counts are the same on every machine, and are the limit that real servers approach
// in integration/bench.
package roundtrips
