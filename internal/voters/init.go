package voters

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/reason"
)

// Names of our own, behind the key prefix.
const (
	Reserved = "redlock:"
	StateKey = Reserved + "node" // the hash of each node's marker and fence counters
)

// Init lets the nodes of a new keyspace vote at once. It writes into each marker that no lock is held there. That must be true. Otherwise
// two clients can own one lock, and no server can notice it: a server that lost its data looks like a new one. So Init changes nothing if
// one of the nodes does not answer, must not vote, was used before, or has the key of a lock. After Init, the first client gives each node
// its vote without a wait. A client with fewer nodes than Init was given is refused.
func Init(ctx context.Context, clients []*redis.Client, prefix string) error {
	// 1. Look at all nodes.
	runs, markers := make([]string, len(clients)), make([]string, len(clients))
	for i, client := range clients {
		var err error
		if runs[i], markers[i], err = lookAlone(ctx, client, prefix, len(clients)); err != nil {
			return fmt.Errorf("redlock: node %s: %w; no node was changed", client.Options().Addr, err)
		}
	}

	// 2. Mark each, unless it has changed meanwhile. A missing marker may go missing again, so a unique one comes first: then a
	// write that is late finds something else.
	for i, client := range clients {
		nonce := marker{cleared, runs[i], newNonce("")}.String()
		err := replaceAlone(ctx, client, prefix, markers[i], nonce, note{})
		if err == nil {
			err = replaceAlone(ctx, client, prefix, nonce, marker{settings: cleared, run: runs[i]}.String(), note{nodes: len(clients)})
		}
		if err != nil {
			return fmt.Errorf("redlock: node %s: %w; %d of %d nodes are marked", client.Options().Addr, err, i, len(clients))
		}
	}
	return nil
}

func replaceAlone(ctx context.Context, client *redis.Client, prefix, from, to string, n note) error {
	sha, err := client.ScriptLoad(ctx, markLua).Result()
	if err != nil {
		return err
	}
	there, err := client.EvalSha(ctx, sha, []string{prefix + StateKey}, from, to, noteField, n.text(to)).Result()
	if err == nil && there != int64(1) {
		err = reason.Text("its marker has just been changed: a client is at work")
	}
	return err
}

// lookAlone returns a server's run and marker, or why the server cannot get a new keyspace.
func lookAlone(ctx context.Context, client *redis.Client, prefix string, n int) (run, found string, err error) {
	info, err := client.Info(ctx).Result()
	if err != nil {
		return "", "", reason.WithoutSecrets(err, client.Options().Username, client.Options().Password)
	}
	s := parseInfo(info, true)
	if s.fault != nil {
		return "", "", s.fault
	}
	found, err = client.HGet(ctx, prefix+StateKey, "marker").Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		return "", "", err
	}
	if m := parseMarker(found); found != "" && !(m.run == s.run && (m.isCleared() || m.isNew())) {
		return "", "", reason.Text("it was used before: it has its vote, or gets it back by itself when its wait is over")
	}
	if m := parseMarker(found); m.isNew() && m.settings != cleared && !strings.Contains(m.settings, fmt.Sprintf(" n=%d ", n)) {
		return "", "", reason.Format("its clients have another number of nodes than %d (%s): name all of them, for the others may vote and hold locks", n, reason.Quote(m.settings))
	}
	key, err := anyLock(ctx, client, prefix)
	if err == nil && key != "" {
		err = reason.Text("it has the key " + reason.Quote(key) + ", which may be a lock: wait until it has run out")
	}
	return s.run, found, err
}

// anyLock returns the key of some lock, or "" if there is none.
func anyLock(ctx context.Context, client *redis.Client, prefix string) (string, error) {
	keys := client.Scan(ctx, 0, Literal(prefix)+"*", 1000).Iterator()
	for keys.Next(ctx) {
		if MayLock(keys.Val(), prefix) {
			return keys.Val(), nil
		}
	}
	return "", keys.Err()
}

// Literal returns the pattern of SCAN that matches s alone.
func Literal(s string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`).Replace(s)
}

// MayLock returns whether a key with our prefix can be that of a lock. Our own keys are none, nor is the hash of another keyspace whose prefix
// begins with ours.
func MayLock(key, prefix string) bool {
	return !strings.HasPrefix(key, prefix+Reserved) && !strings.HasSuffix(key, StateKey)
}
