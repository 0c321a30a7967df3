// Package peer is a fake Redis server for tests in virtual time and for the simulator. It has the
// commands that the library uses, runs its Lua scripts in gopher-lua, and has a clock that can be
// set. The tests in integration/ show that a real server answers alike.
package peer

import (
	"crypto/rand"
	"encoding/hex"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// Server is the data and the process of one server. Its user decides how commands reach it.
type Server struct {
	Mu sync.Mutex // guards the fields below; Do holds it

	Keys map[string]Value
	// Fields are those of the hash with the marker and the counters. It is not in Keys, except in a
	// cluster, which has several.
	Fields  map[string]string
	state   string            // that hash's key, as it was last used
	Scripts map[string]script // by digest
	Uploads int               // of the lock script
	lua     *interpreter

	BeforeNoScript string // begins the error for a missing script

	member *ClusterNode // nil unless the server is part of a cluster

	now   time.Time // of the present command: time stands still within a script
	cut   bool      // its reply is dropped
	batch batch     // its requests, if it calls the lock script

	Run      string            // run id, new with every start
	Promoted string            // master_replid2: new with every promotion, zeros before
	Info     map[string]string // fields of INFO that replace or extend the usual ones
	// Counts counts clients' commands, scripts and operations, and the messages that scripts
	// publish.
	Counts map[string]int

	// Deserted says that its replicas acknowledge nothing new, but INFO shows no lag: an old master
	// that wakes from a freeze.
	Deserted bool
	stream   stream

	Clock time.Duration // added to the time
	Rate  float64       // how much faster than true time the clock runs, as a share
	Since time.Time     // when the clock began to run at Rate

	Subscribers map[string]map[*Session]bool // by channel
	Mute        bool                         // messages are lost
	replicas    []*Server                    // they pass on its messages

	NoScriptTime bool // only clients may call TIME

	// Errs has error replies, by command (also within scripts), script or operation; "queue": for
	// commands on queues.
	Errs map[string]string
	Raw  map[string]string // raw replies to clients, by command, script or operation
	// Forbidden is a key that our user may not use: a call with it is refused as a whole.
	Forbidden string
	// Drop is a command: the connection is cut instead of sending the next reply to it.
	Drop string

	// These are called after the lock script, in the order of its requests and with Mu held.

	// Voted is called for every vote for a token. It gets the counters of the token's keys, the
	// TTL, and the fence that a grant answered; 0 if the keys were still ours.
	Voted func(token string, stripes []string, ttl time.Duration, fence uint64)
	// Released is called for every token that gives a key back.
	Released func(token string)
	// Renewed is called for every renewal while the server has no vote.
	Renewed func(token string, ttl time.Duration)
	// Asked is called for every acquire and renewal that is not denied, with or without a vote, and
	// for every release that finds no key.
	Asked func(token string, op protocol.Op)
}

// NewServer returns an empty server.
func NewServer() *Server {
	s := &Server{
		Keys: map[string]Value{}, Fields: map[string]string{}, Scripts: map[string]script{}, Subscribers: map[string]map[*Session]bool{},
		Run: newRun(), Promoted: strings.Repeat("0", 40), Info: map[string]string{},
		Counts: map[string]int{}, Errs: map[string]string{}, Raw: map[string]string{},
	}
	s.lua = newInterpreter(s.fromScript, s.allows)
	return s
}

func newRun() string {
	var bits [20]byte
	_, _ = rand.Read(bits[:])
	return hex.EncodeToString(bits[:])
}

// Do calls f with Mu held, to change the server or to read it.
func (s *Server) Do(f func()) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	f()
}

// Now returns the server's time. s.Mu must be held.
func (s *Server) Now() time.Time {
	now := time.Now()
	if s.Rate != 0 {
		return now.Add(s.Clock + time.Duration(s.Rate*float64(now.Sub(s.Since))))
	}
	return now.Add(s.Clock)
}

// Step sets the server's clock forward, or back.
func (s *Server) Step(d time.Duration) { s.Do(func() { s.Clock += d }) }

// Speed makes the server's clock run faster than true time by a share, or slower if rate is
// negative.
func (s *Server) Speed(rate float64) {
	s.Do(func() {
		s.Clock = time.Until(s.Now())
		s.Rate, s.Since = rate, time.Now()
	})
}

// Restart starts a new process. It is empty, or has the old one's data if keeping is set.
func (s *Server) Restart(keeping bool) {
	s.Do(func() {
		s.Run, s.Promoted = newRun(), strings.Repeat("0", 40)
		clear(s.Scripts)
		clear(s.Subscribers)
		if !keeping {
			s.flush()
		}
	})
}

// Clear marks the server as one of a new keyspace, as `redlock init` does.
func (s *Server) Clear() {
	s.Do(func() { s.Fields[protocol.MarkerField] = string(protocol.Cleared(protocol.NewRun(s.Run, s.Promoted))) })
}

// Flush does FLUSHALL.
func (s *Server) Flush() { s.Do(s.flush) }

func (s *Server) flush() {
	clear(s.Keys)
	clear(s.Fields)
}

// Snapshot returns a copy of the data.
func (s *Server) Snapshot() (keys map[string]Value, fields map[string]string) {
	s.Do(func() { keys, fields = maps.Clone(s.Keys), maps.Clone(s.Fields) })
	return keys, fields
}
