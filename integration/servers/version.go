package servers

import (
	"context"
	"strconv"
	"strings"
	"testing"
)

// RedisVersion returns the version of Redis whose commands and settings the server has: 602 for
// 6.2. All versions of Valkey say 7.2, with which Valkey began.
func (s *Server) RedisVersion() int {
	s.t.Helper()
	text, err := s.probe().info(context.Background(), "redis_version")
	if err != nil {
		s.t.Fatalf("servers: the version of %s: %v", s.Addr(), err)
	}
	major, rest, _ := strings.Cut(text, ".")
	minor, _, _ := strings.Cut(rest, ".")
	a, errA := strconv.Atoi(major)
	b, errB := strconv.Atoi(minor)
	if errA != nil || errB != nil {
		s.t.Fatalf("servers: %s has the version %q", s.Addr(), text)
	}
	return 100*a + b
}

// Differs skips a test, or a part of one, that this version of the server cannot pass. make compat
// writes the reason into docs/setup.md.
func Differs(t testing.TB, how string) {
	t.Helper()
	t.Skip("this server differs: " + how)
}

// NeedsMinReplicas skips the test if scripts, and so locks, ignore min-replicas-to-write.
func (s *Server) NeedsMinReplicas(t testing.TB) {
	t.Helper()
	if s.RedisVersion() < 700 {
		Differs(t, "scripts ignore `min-replicas-to-write`, so only the pool's replication probes stop an old master")
	}
}
