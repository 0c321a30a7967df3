package harness

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/integration/servers"
)

// What an operator does, or a machine, without a second thought. Only those with an Effect may make
// a call fail.
var (
	Backup      = &Fault{Name: "redis-cli --rdb", Inject: backUp}
	Snapshot    = &Fault{Name: "BGSAVE", Inject: command("BGSAVE", "SCHEDULE")}
	RewriteAOF  = &Fault{Name: "BGREWRITEAOF", Inject: command("BGREWRITEAOF")}
	ResetStats  = &Fault{Name: "CONFIG RESETSTAT", Inject: command("CONFIG", "RESETSTAT")}
	FlushScript = &Fault{Name: "SCRIPT FLUSH", Inject: command("SCRIPT", "FLUSH")}
	KillClients = &Fault{Name: "CLIENT KILL", Inject: command("CLIENT", "KILL", "USER", account)}
	ListKeys    = &Fault{Name: "KEYS", Inject: listKeys}

	// RotatePassword needs [Everyday]. A server that restarts afterwards has the first password
	// again.
	RotatePassword = &Fault{Name: "password rotated", Inject: rotatePassword}

	// RestartReplica restarts the only replica of a [Group], so its master refuses writes
	// meanwhile.
	RestartReplica = &Fault{Name: "replica restarted", Effect: takesNode, Needs: hasReplicas, Inject: restartReplica}
	// RestartClusterReplica restarts a replica whose master does not depend on it.
	RestartClusterReplica = &Fault{Name: "cluster replica restarted", Needs: isSlot, Inject: restartClusterReplica}

	// KillForGood is never healed: use [World.Begin].
	KillForGood = &Fault{Name: "node dead", Effect: takesNode, Inject: kill}
	// RetireMaster is over once the replica has taken over. The dead master stays in CLUSTER NODES.
	RetireMaster = &Fault{Name: "master dead", Effect: takesNode | judge.FailsOver, Needs: isSlot, Inject: retire(false)}
	// LoseZone is RetireMaster, together with the replica of the next node.
	LoseZone = &Fault{Name: "zone dead", Effect: takesNode | judge.FailsOver, Needs: isSlot, Inject: retire(true)}
)

// Stall returns a fault in which servers stand still for d.
func Stall(d time.Duration) *Fault {
	return &Fault{Name: fmt.Sprint("stall of ", d), Effect: takesNode | judge.AnswersLate, Inject: func(w *World, s Step) (func() error, error) {
		thaw, err := freeze(w, s)
		time.Sleep(d)
		return thaw, err
	}}
}

// SetClockBack returns a fault that sets the clocks of masters and their replicas back by d, for
// good.
func SetClockBack(d time.Duration) *Fault {
	return &Fault{Name: fmt.Sprint("clock set back by ", d), Inject: func(w *World, s Step) (func() error, error) {
		var all []*servers.Server
		for i, node := range s.Nodes {
			all = append(append(all, s.Servers[i]), replicasOf(w.Nodes[node])...)
		}
		for _, server := range all {
			server.StepClock(-d)
		}
		return nil, nil
	}}
}

// Suits returns whether the nodes of a site have what the fault needs.
func (f *Fault) Suits(s *Site) bool { return slices.ContainsFunc(s.Nodes, f.suits) }

func isSlot(n Node) bool {
	_, ok := n.(*slotNode)
	return ok
}

func replicasOf(n Node) (replicas []*servers.Server) {
	switch n := n.(type) {
	case *Group:
		return n.Replicas()
	case *slotNode:
		for _, m := range n.cluster.Master(n.slot.Number).Replicas() {
			replicas = append(replicas, m.Server)
		}
	}
	return replicas
}

func backUp(w *World, s Step) (func() error, error) {
	return nil, s.onServers(func(server *servers.Server) error {
		host, port, _ := strings.Cut(server.Addr(), ":")
		out, err := exec.CommandContext(w.T.Context(), "redis-cli", "-h", host, "-p", port, "--rdb", filepath.Join(w.T.TempDir(), "backup.rdb")).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

// listKeys gives each server 100 000 keys of another application, searches them, and deletes them.
func listKeys(w *World, s Step) (func() error, error) {
	const batches, batch = 20, 5000
	return nil, concurrently(len(s.Nodes), func(i int) error {
		tag := strings.TrimSuffix(string(w.Keyspace(s.Nodes[i])), keyPrefix)
		forAll := func(command string, value ...any) (err error) {
			for b := 0; b < batches && err == nil; b++ {
				args := []any{command}
				for k := range batch {
					args = append(append(args, fmt.Sprint(othersPrefix, tag, b*batch+k)), value...)
				}
				err = s.Servers[i].Client().Do(w.T.Context(), args...).Err()
			}
			return err
		}
		return errors.Join(forAll("MSET", "value"), do(s.Servers[i], "KEYS", "*999*"), forAll("DEL"))
	})
}

// rotatePassword adds a password, waits until the clients have it, and removes the old one. Then it
// makes all of them log in again.
func rotatePassword(w *World, s Step) (func() error, error) {
	d := w.everyday
	var all []*servers.Server
	for _, n := range w.Nodes {
		all = append(append(all, replicasOf(n)...), n.Server())
	}
	setUser := func(rule string) (err error) {
		for _, server := range all {
			err = errors.Join(err, do(server, "ACL", "SETUSER", account, rule))
		}
		return err
	}
	old := d.rotations // only this goroutine changes it
	if err := setUser(">" + passwordAfter(old+1)); err != nil {
		return nil, err
	}
	d.mu.Lock()
	d.rotations++
	d.mu.Unlock()
	w.AwaitCalm() // short-lived clients with the old password have ended
	if err := setUser("<" + passwordAfter(old)); err != nil {
		return nil, err
	}
	for _, server := range all {
		if err := do(server, "AUTH", account, passwordAfter(old)); !strings.Contains(fmt.Sprint(err), "WRONGPASS") {
			return nil, fmt.Errorf("%s does not refuse the old password: %v", server.Addr(), err)
		}
	}
	return KillClients.Inject(w, s)
}

func restartReplica(w *World, s Step) (func() error, error) {
	for i, node := range s.Nodes {
		replicasOf(w.Nodes[node])[0].RestartFollowing(s.Servers[i])
	}
	return nil, nil
}

func restartClusterReplica(w *World, s Step) (func() error, error) {
	for _, node := range s.Nodes {
		replicasOf(w.Nodes[node])[0].Restart()
	}
	return nil, nil
}

func retire(withNextReplica bool) Injector {
	return func(w *World, s Step) (func() error, error) {
		master := func(node int) *servers.Member {
			n := w.Nodes[node%len(w.Nodes)].(*slotNode)
			return n.cluster.Master(n.slot.Number)
		}
		if withNextReplica {
			master(s.Nodes[0] + 1).Replicas()[0].Retire()
		}
		master(s.Nodes[0]).Retire()
		return nil, nil
	}
}
