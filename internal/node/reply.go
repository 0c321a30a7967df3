package node

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters"
)

// Why a node did not grant.
const (
	reasonConnecting = reason.Text("no answer yet: still connecting")
	reasonNeverSent  = reason.Text("not asked: the round was over first")
	reasonLate       = reason.Text("the request arrived too late to be applied")
	reasonGone       = reason.Text("did not hold the key; it has it now, which is no vote")
	reasonClock      = reason.Text("its clock differs from ours: no vote until that is settled")
	reasonMoved      = reason.Text("it failed over, or was a replica for a moment: no vote until that is checked")
	reasonNoQueues   = reason.Text("PUBLISH or a command for its queues was refused")
)

func reasonNoConnection(d time.Duration) error {
	return reason.Text("no connection within " + d.String())
}

// parse reads the script's answer to one request, see lock.lua. micros is the server's time.
func parse(r *Request, val any, micros int64) protocol.Answer {
	switch v := val.(type) {
	case int64:
		return parseNumber(r, v, micros)
	case string:
		return parseText(r.Op.Family(), v)
	case []any:
		switch r.Op.Family() {
		case protocol.Acquire:
			return parseDenial(r, v)
		case protocol.Peek:
			return parseTTLs(r, v)
		}
	}
	return protocol.Failed(reason.Unexpected)
}

// parseTTLs reads how long each key will be there; a key that is not is gone for certain.
func parseTTLs(r *Request, list []any) protocol.Answer {
	if len(list) != len(r.Keys) {
		return protocol.Failed(reason.Unexpected)
	}
	all := make([]time.Duration, len(list))
	for i, each := range list {
		switch ms, ok := each.(int64); {
		case !ok || ms < -2:
			return protocol.Failed(reason.Unexpected)
		case ms == -1:
			all[i] = clock.Forever
		case ms >= 0:
			all[i] = time.Duration(min(ms, int64(clock.Forever/time.Millisecond)))*time.Millisecond + time.Millisecond
		}
	}
	return protocol.Answer{Kind: protocol.Granted, TTLs: all}
}

// maxServerText is how much of a server's own words are shown.
const maxServerText = 200

// parseText reads a marker where none was expected, or an error. After an error nobody knows what was written.
func parseText(o protocol.Op, text string) protocol.Answer {
	if settings, ok := voters.Settings(text); ok {
		why := reason.Text("its clients have agreed on " + reason.Quote(settings) +
			", this pool is set to WithRestartGuard(0): use the same guard for all clients, or another key prefix")
		if o == protocol.Acquire {
			return protocol.Answer{Kind: protocol.NoVote, Why: why}
		}
		return protocol.Failed(why) // and what it held before it holds
	}
	why := reason.ServerText(text)
	return protocol.Failed(why[:min(len(why), maxServerText)])
}

// parseDenial reads {index of the key, remaining milliseconds, its value}, and maybe why the server refuses queues, or whether a try
// to adopt the key is open.
func parseDenial(r *Request, list []any) protocol.Answer {
	if len(list) == 3 || len(list) == 4 {
		key, ok := list[0].(int64)
		ms, isNumber := list[1].(int64)
		owner, isText := list[2].(string)
		if ok && isNumber && isText && key >= 1 && key <= int64(len(r.Keys)) {
			left := time.Duration(-1)
			if ms >= 0 {
				left = time.Duration(min(ms, int64(clock.Forever/time.Millisecond))) * time.Millisecond
			}
			v := protocol.Answer{Kind: protocol.Denied, Key: int(key) - 1, Left: left, Owner: owner}
			switch {
			case len(list) == 3:
			case r.Op == protocol.Acquire:
				v.NoQueues = true
			case list[3] == int64(0):
				v.Try = protocol.TryNone
			default:
				v.Try = protocol.TryOpen
			}
			return v
		}
	}
	return protocol.Failed(reason.Unexpected)
}

// parseAbsence reads the answer to a judged release whose token was not there. voting is the marker of a server that votes; empty: all do.
// A resent release proves nothing: its first copy may have removed the token.
func parseAbsence(r *Request, list []any, voting string) protocol.Answer {
	if len(list) != 3 {
		return protocol.Failed(reason.Unexpected)
	}
	reply, ok := list[0].(int64)
	why, isNumber := list[1].(int64)
	marker, isText := list[2].(string)
	if !ok || !isNumber || !isText {
		return protocol.Failed(reason.Unexpected)
	}
	v := parseNumber(r, reply, 0)
	v.Absent = v.Kind == protocol.Granted && (voting == "" || marker == voting) && (!r.Resent || r.unrun)
	v.Revoked = v.Absent && why == 4
	return v
}

func parseNumber(r *Request, v, micros int64) protocol.Answer {
	switch o := r.Op.Family(); {
	case (o == protocol.Release || o == protocol.Pass) && (v == 0 || v == -1):
		return protocol.Answer{Kind: protocol.Granted, NoQueues: v < 0}
	case !o.MayCreate():
	case v == -1:
		return protocol.Answer{Kind: protocol.TooLate, Why: reasonLate}
	case v == -2:
		return protocol.Answer{Kind: protocol.NoVote}
	case o == protocol.Acquire && v == -3:
		return protocol.Answer{Kind: protocol.NoAnswer, Fence: fence.Max + 1} // the round says what to do about it
	case o == protocol.Acquire && v > 0 && uint64(v) <= fence.Max && micros > 0 && micros <= protocol.MaxMicros:
		return protocol.Answer{Kind: protocol.Granted, Micros: micros, Fence: max(uint64(v), r.Proposed)}
	case o == protocol.Renew && v == 0:
		return protocol.Answer{Kind: protocol.Denied, Key: -1, Left: -1}
	case o == protocol.Renew && v == 1:
		return protocol.Answer{Kind: protocol.Granted}
	case o == protocol.Renew && v == 2:
		return protocol.Answer{Kind: protocol.Refilled, Why: reasonGone}
	case o == protocol.Renew && v == 3:
		return protocol.Answer{Kind: protocol.NoVoteOurs}
	case o == protocol.Renew && v == 4:
		return protocol.Answer{Kind: protocol.Denied, Key: -1, Left: -1, Revoked: true}
	}
	return protocol.Failed(reason.Unexpected)
}
