package peer

import (
	"cmp"
	"maps"
)

// Promote makes the server a master. keys and fields are the data that it had received as a
// replica.
func (s *Server) Promote(keys map[string]Value, fields map[string]string) {
	s.Do(func() { s.Promoted, s.Keys, s.Fields = newRun(), maps.Clone(keys), maps.Clone(fields) })
}

// FailOver replaces the server by a replica with the given data. run is the replica's run id; if it
// is empty, the replica has a new one. FailOver returns the old master, which keeps its data and
// its subscribers.
func (s *Server) FailOver(run string, keys map[string]Value, fields map[string]string) *Server {
	old := NewServer()
	s.Do(func() {
		old.Keys, old.Fields, old.Scripts, old.state, old.Subscribers = s.Keys, s.Fields, s.Scripts, s.state, s.Subscribers
		old.Run, old.Promoted, old.Info = s.Run, s.Promoted, maps.Clone(s.Info)
		old.Clock, old.Rate, old.Since = s.Clock, s.Rate, s.Since
		old.stream, old.Deserted, s.Deserted = s.stream, s.Deserted, false
		s.Run = cmp.Or(run, newRun())
		s.Scripts, s.Subscribers = map[string]script{}, map[string]map[*Session]bool{}
	})
	s.Promote(keys, fields)
	return old
}

// Demote makes an old master a replica of the new one. It refuses writes, and passes on the
// messages that the master publishes.
func (s *Server) Demote(master *Server) {
	s.Do(func() {
		s.Info["role"] = "slave"
		for _, script := range []string{"acquire", "adopt", "renew", "prolong", "release", "mark"} {
			s.Errs[script] = "READONLY You can't write against a read only replica."
		}
	})
	master.Do(func() { master.replicas = append(master.replicas, s) })
}
