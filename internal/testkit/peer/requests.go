package peer

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/resp"
)

// A call of the lock script carries many requests. This file takes it apart, so that tests can
// count, refuse and observe each of them.

// Requests returns how many keys a command uses, without the node's own key. This is nearly the
// number of its requests.
func Requests(args []string) int {
	if args[0] != "evalsha" {
		return 1
	}
	return max(1, atoi(args[2])-1)
}

// operations has, for each word of the script, its number of arguments and the name under which it
// is counted and fails.
var operations = map[string]operation{
	protocol.Acquire.String():  {protocol.Acquire, 4, "acquire"},
	protocol.Follow.String():   {protocol.Follow, 4, "acquire"},
	protocol.Adopt.String():    {protocol.Adopt, 4, "adopt"},
	protocol.Handoff.String():  {protocol.Handoff, 4, "adopt"},
	protocol.Renew.String():    {protocol.Renew, 3, "renew"},
	protocol.Lengthen.String(): {protocol.Lengthen, 3, "renew"},
	protocol.Hold.String():     {protocol.Hold, 3, "renew"},
	protocol.Shorten.String():  {protocol.Shorten, 4, "renew"},
	protocol.Prolong.String():  {protocol.Prolong, 3, "prolong"},
	protocol.Release.String():  {protocol.Release, 2, "release"},
	protocol.Unlock.String():   {protocol.Unlock, 2, "release"},
	protocol.Peek.String():     {protocol.Peek, 0, "peek"},
}

type operation struct {
	protocol.Op
	arity int
	name  string
}

// batch is the input of the lock script.
type batch struct {
	state    string
	header   []string // the marker and the latest second
	requests []request
}

type request struct {
	operation
	keys, stripes []string
	words         []string // its part of ARGV
	refusal       string   // the error that it gets instead of being run
	held          bool     // of a release: the token had one of the keys before the call
}

// The arguments of a request.
const (
	argToken = iota
	argTTL
	argFence
	argFrom
)

func (r request) arg(i int) string { return r.words[len(r.words)-r.arity+i] }

// lock runs the lock script.
func (s *Server) lock(code script, keys, args []string) resp.Value {
	b := &s.batch
	b.decode(keys, args)
	s.state = b.state
	for i := range b.requests {
		r := &b.requests[i]
		s.count(r.name)
		if text := s.Raw[r.name]; text != "" {
			return raw(text)
		}
		r.refusal = s.Errs[r.name]
		r.held = s.Released != nil && r.Releases() && s.holdsAny(r.keys, r.arg(argToken))
	}
	var reply resp.Value
	if slices.ContainsFunc(b.requests, request.isRefused) {
		reply = s.runUnrefused(code, *b)
	} else {
		reply = s.lua.run(code, keys, args)
	}
	if answers := longForm(reply, len(b.requests)); len(answers) == 1+len(b.requests) {
		s.observe(b.requests, answers[1:])
	}
	return reply
}

func (r request) isRefused() bool { return r.refusal != "" }

// runUnrefused runs the script without the refused requests, and puts their errors among its
// answers.
func (s *Server) runUnrefused(code script, b batch) resp.Value {
	rest, reply := b, array(number(0))
	if rest.requests = slices.DeleteFunc(slices.Clone(b.requests), request.isRefused); len(rest.requests) > 0 {
		keys, args := rest.encode()
		if reply = s.lua.run(code, keys, args); reply.Kind == resp.Error {
			return reply
		}
	}
	answers := longForm(reply, len(rest.requests))
	for i, r := range b.requests {
		if r.isRefused() {
			answers = slices.Insert(answers, 1+i, bulk(r.refusal))
		}
	}
	return array(answers...)
}

// longForm returns the time and the answers of a reply to so many requests, also of one that is the
// time alone.
func longForm(reply resp.Value, requests int) []resp.Value {
	if reply.Kind != resp.Int {
		return reply.Elems
	}
	usual := number(protocol.ReplyGranted)
	if reply.Text == "0" {
		usual = number(protocol.ReplyReleased)
	}
	return append([]resp.Value{reply}, slices.Repeat([]resp.Value{usual}, requests)...)
}

// observe calls Voted, Released, Renewed and Asked.
func (s *Server) observe(requests []request, answers []resp.Value) {
	var granted []string // tokens that got keys in this call
	for i, r := range requests {
		code, _ := strconv.ParseInt(answers[i].Text, 10, 64)
		switch {
		case answers[i].Kind == resp.Bulk: // an error
		case r.Releases() && (r.held || slices.Contains(granted, r.arg(argToken))):
			s.released(r.arg(argToken))
		case r.Releases() && s.Asked != nil:
			s.Asked(r.arg(argToken), r.Op)
		case r.Acquires() && code > 0, r.Renews() && code > 0 && code != protocol.ReplyRevoked:
			granted = append(granted, r.arg(argToken))
			s.granted(r, uint64(code))
		}
	}
}

func (s *Server) granted(r request, code uint64) {
	token, ttl := r.arg(argToken), time.Duration(atoi(r.arg(argTTL)))*time.Millisecond
	if r.Acquires() && r.NeedsKey() {
		s.released(r.arg(argFrom))
	}
	if s.Asked != nil {
		s.Asked(token, r.Op)
	}
	switch {
	case r.Acquires() && s.Voted != nil:
		proposed, _ := strconv.ParseUint(r.arg(argFence), 10, 64)
		s.Voted(token, r.stripes, ttl, max(proposed, code))
	case r.Renews() && code == protocol.ReplyGranted && s.Voted != nil:
		s.Voted(token, r.stripes, ttl, 0)
	case r.Renews() && code == protocol.ReplyNoVoteOurs && s.Renewed != nil:
		s.Renewed(token, ttl)
	}
}

func (s *Server) released(token string) {
	if s.Released != nil {
		s.Released(token)
	}
}

func (b *batch) decode(keys, args []string) {
	*b = batch{state: keys[len(keys)-1], requests: b.requests[:0]}
	stripes := take(&args, 1+atoi(args[0]))[1:]
	if len(stripes) > 0 {
		b.header = take(&args, 2)
	}
	for args = spellOut(args); len(args) > 0; {
		n, at := 1, 0
		if args[0] == protocol.KeysWord {
			n, at = atoi(args[1]), 2
		}
		op := operations[args[at]]
		r := request{operation: op, keys: take(&keys, n), words: take(&args, at+1+op.arity)}
		if op.MayCreate() {
			r.stripes = take(&stripes, n)
		}
		b.requests = append(b.requests, r)
	}
}

// spellOut returns the requests of a call in their long form.
func spellOut(args []string) (long []string) {
	switch args[0] {
	case protocol.BulkAcquireWord:
		ttl, places, pairs := args[1], strings.Split(args[2], " "), args[3:]
		for i := range len(pairs) / 2 {
			long = append(long, protocol.Acquire.String(), pairs[2*i], ttl, pairs[2*i+1], places[i])
		}
	case protocol.BulkUnlockWord:
		for _, token := range args[1:] {
			long = append(long, protocol.Unlock.String(), token, "")
		}
	default:
		return args
	}
	return long
}

func (b *batch) encode() (keys, args []string) {
	var stripes, words []string
	for _, r := range b.requests {
		keys, stripes, words = append(keys, r.keys...), append(stripes, r.stripes...), append(words, r.words...)
	}
	if len(stripes) == 0 {
		b.header = nil
	}
	return append(keys, b.state), slices.Concat([]string{strconv.Itoa(len(stripes))}, stripes, b.header, words)
}

// take removes the first n elements of a list, and returns them.
func take(list *[]string, n int) (first []string) {
	first, *list = (*list)[:n], (*list)[n:]
	return first
}

func atoi(digits string) int {
	n, _ := strconv.Atoi(digits)
	return n
}
