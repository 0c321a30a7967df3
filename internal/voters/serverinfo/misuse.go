package serverinfo

import (
	"cmp"

	"github.com/redlock/redlock/internal/lazy"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Misuse says that a node's address leads to the wrong kind of server; it is empty if not. Best
// effort lets such a server vote, except a writable replica, but keeps this verdict for its advice
// and its errors.
type Misuse string

// The kinds of Misuse.
const (
	ClusterServer   Misuse = "it is a cluster node: name the cluster once, by a redis+cluster:// URL (or, in Go, a ClusterClient)"
	ReadOnlyReplica Misuse = "it is a replica, not a master: give a name that leads to the master"
	WritableReplica Misuse = "it is a writable replica, on which a lock can get a second owner: list only its master"
)

// Error is the text.
func (m Misuse) Error() string { return string(m) }

// Advice returns what doctor adds for a best-effort pool, given why the node has no vote; nil if
// there is nothing to add.
func (m Misuse) Advice(noVote error) error {
	switch {
	case m == "", m == noVote, m == ClusterServer && noVote != nil:
		return nil
	case m == ClusterServer:
		return reason.Text(m + ". That changes the keys, so if locks are in use, see docs/operations.md#moving-without-stopping")
	}
	return m
}

// misuseOf leaves out the proxies that call themselves a cluster. They need a key prefix with a hash
// tag, and not a cluster's URL.
func misuseOf(f *fields, slot protocol.Slot) Misuse {
	switch {
	case slot.InCluster():
		return ""
	case cmp.Or(f.redisMode, f.serverMode) == "cluster" && !isProxy(f.runID, f.replID2):
		return ClusterServer
	case f.readOnly == "0":
		return WritableReplica
	case f.readOnly != "":
		return ReadOnlyReplica
	}
	return ""
}

// clusterCode matches the errors that only a server with hash slots replies.
var clusterCode = lazy.Regexp(`\b(CROSSSLOT|MOVED|ASK|TRYAGAIN|CLUSTERDOWN)\b`)

// Explain returns m as the reason for a server's refusal if it is the cause, and otherwise the
// refusal. The text still begins with the error's code. A cluster's client has other keys than a
// plain one, hence the two deploys.
func (m Misuse) Explain(refusal error) error {
	if m != ClusterServer || refusal == nil {
		return refusal
	}
	code := clusterCode().FindString(refusal.Error())
	if code == "" {
		return refusal
	}
	return reason.Explained{Text: code + ": " + string(m) + ", in two deploys if locks are in use", Cause: refusal}
}
