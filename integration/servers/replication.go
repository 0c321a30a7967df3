package servers

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"time"
)

// WithMinReplicas sets min-replicas-to-write and min-replicas-max-lag, in whole seconds. New
// replicas get their copy without a delay.
func WithMinReplicas(n int, maxLag time.Duration) Option {
	return WithArgs("--min-replicas-to-write", strconv.Itoa(n), "--min-replicas-max-lag", strconv.Itoa(int(maxLag/time.Second)),
		"--repl-diskless-sync-delay", "0")
}

// Follow makes the server a replica of master. It does not wait for the data. It needs [WithPeers].
func (s *Server) Follow(master *Server) error {
	host, port, err := net.SplitHostPort(master.PeerAddr())
	if err != nil {
		return err
	}
	return s.client.ReplicaOf(context.Background(), host, port).Err()
}

// RestartFollowing restarts the server empty, and from now on with replicaof in its configuration.
// Unlike a server that is told to Follow after its start, it has never been a master, and so asks
// for no partial resynchronization. Processes only.
func (s *Server) RestartFollowing(master *Server) {
	s.t.Helper()
	s.inflict("restart", func(ctx context.Context) error {
		p, ok := s.node.(*process)
		if !ok {
			return errors.New("only a process can change its configuration")
		}
		host, port, err := net.SplitHostPort(master.PeerAddr())
		if err != nil {
			return err
		}
		p.cfg.args = append(slices.Clone(s.cfg.args), "--replicaof", host, port)
		return s.restartLocked(ctx, false)
	})
}

// Promote makes the server a master. Its old master is not told.
func (s *Server) Promote() error { return s.client.ReplicaOf(context.Background(), "NO", "ONE").Err() }

// Replication returns the fields of INFO replication. Like Follow and Promote, it is bounded by the
// timeouts of [Server.Client].
func (s *Server) Replication() (map[string]string, error) {
	sections, err := s.client.InfoMap(context.Background(), "replication").Result()
	return sections["Replication"], err
}
