package harness

import (
	"slices"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
)

const (
	moment = 300 * time.Millisecond
	while  = 2500 * time.Millisecond

	takesNode     = judge.TakesNode
	takesMajority = judge.TakesNode | judge.TakesMajority
	wrongClock    = judge.TakesNode | judge.ForgetsUnseen | judge.Revives
	failsOver     = judge.TakesNode | judge.FailsOver | judge.Revives
)

// ServerFaults are the faults of [Standalone] nodes.
var ServerFaults = []*Fault{
	{Name: "freeze", Effect: takesNode, Min: moment, Max: while, Inject: freeze},
	{Name: "kill", Effect: takesNode | judge.Revives, Min: moment, Max: while, Inject: kill},
	{Name: "restart-empty", Effect: takesNode, Inject: restartEmpty},
	{Name: "restart-aof", Effect: takesNode | judge.Revives, Needs: hasAOF, Inject: restartKeeping},
	{Name: "restart-rdb", Effect: takesNode | judge.Revives, Needs: hasSnapshot, Inject: restartSaved},
	{Name: "old-snapshot", Effect: takesNode | judge.Revives, Needs: hasSnapshot, Min: moment, Max: while, Inject: oldSnapshot},
	{Name: "flushall", Effect: takesNode, Inject: command("FLUSHALL")},
	{Name: "script-flush", Inject: command("SCRIPT", "FLUSH")},
	{Name: "client-kill", Inject: command("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")},
	{Name: "out-of-memory", Effect: takesNode, Min: moment, Max: while, Inject: outOfMemory},
	{Name: "clock-step", Effect: wrongClock, Needs: hasClock, Min: moment, Max: while, Inject: clockStep},
	{Name: "clock-rate", Effect: wrongClock, Needs: hasClock, Min: time.Second, Max: 2 * while, Inject: clockRate},
	{Name: "replay", Effect: takesNode | judge.Revives, Inject: replay},
	{Name: "disconnect", Effect: takesNode, Needs: hasNetwork, Min: moment, Max: while, Inject: disconnect},

	{Name: "failover-killed", Effect: failsOver, Needs: hasReplicas, Min: moment, Max: while, Inject: failover(masterKilled)},
	{Name: "failover-frozen", Effect: failsOver, Needs: hasReplicas, Min: moment, Max: while, Inject: failover(masterFrozen)},
	{Name: "failover-cut-off", Effect: failsOver, Needs: hasReplicas, Min: moment, Max: 2 * while, Inject: failover(masterCutOff)},

	{Name: "freeze-majority", Scope: OnMajority, Effect: takesMajority | judge.Silences, Min: moment, Max: while, Inject: freeze},
	{Name: "kill-majority", Scope: OnMajority, Effect: takesMajority | judge.Silences | judge.Revives, Min: moment, Max: while, Inject: kill},
	{Name: "restart-majority-empty", Scope: OnMajority, Effect: takesMajority, Inject: restartEmpty},
	{Name: "flush-majority", Scope: OnMajority, Effect: takesMajority, Inject: command("FLUSHALL")},
	{Name: "failover-majority", Scope: OnMajority, Effect: takesMajority | failsOver, Needs: hasReplicas, Min: moment, Max: while,
		Inject: failover(masterKilled)},
}

// LinkFaults are the faults of the network between clients and nodes. They need the links of
// [World.Connect].
var LinkFaults = []*Fault{
	{Name: "cut", Scope: OnLinks, Effect: takesNode, Min: moment, Max: while, Inject: cut},
	{Name: "cut-requests", Scope: OnLinks, Effect: takesNode, Min: moment, Max: while, Inject: switched(link.BlackHoleRequests)},
	{Name: "cut-replies", Scope: OnLinks, Effect: takesNode, Min: moment, Max: while, Inject: switched(link.BlackHoleReplies)},
	{Name: "refuse", Scope: OnLinks, Effect: takesNode, Min: moment, Max: while, Inject: refuse},
	{Name: "half-open", Scope: OnLinks, Effect: takesNode, Inject: halfOpen},
	{Name: "flapping", Scope: OnLinks, Effect: takesNode, Min: moment, Max: while, Inject: flapping},
	{Name: "resets", Scope: OnLinks, Effect: takesNode, Min: moment, Max: while, Inject: resets},
	{Name: "latency", Scope: OnLinks, Effect: takesNode, Min: moment, Max: while, Inject: latency},
	{Name: "slow-bytes", Scope: OnLinks, Effect: takesNode, Min: moment, Max: while, Inject: switched(slowBytes)},
	{Name: "rings", Scope: OnAllLinks, Effect: takesNode, Min: moment, Max: while, Inject: cut},
	{Name: "isolate-client", Scope: OnMajorityOfLinks, Effect: takesMajority | judge.Silences, Min: moment, Max: while, Inject: cut},
}

// ProcessFaults are the faults of client processes. They need those of [World.Spawn].
var ProcessFaults = []*Fault{
	{Name: "freeze-client", Scope: OnProcess, Effect: judge.Pauses, Min: moment, Max: 2 * while, Inject: freezeClient},
	{Name: "kill-client", Scope: OnProcess, Min: moment, Max: while, Inject: killClient},
	{Name: "starve-client", Scope: OnProcess, Effect: judge.Pauses, Min: time.Second, Max: 2 * while, Inject: starveClient},
}

// Find returns the fault of these three lists that has this name, or nil.
func Find(name string) *Fault {
	return find(slices.Concat(ServerFaults, LinkFaults, ProcessFaults), name)
}

func find(faults []*Fault, name string) *Fault {
	if i := slices.IndexFunc(faults, func(f *Fault) bool { return f.Name == name }); i >= 0 {
		return faults[i]
	}
	return nil
}

func hasAOF(n Node) bool      { return hardwareOf(n).disk == aof }
func hasSnapshot(n Node) bool { return hardwareOf(n).disk == snapshot }
func hasClock(n Node) bool    { return hardwareOf(n).clock }
func hasNetwork(n Node) bool  { return hardwareOf(n).network }

func hasReplicas(n Node) bool {
	_, ok := n.(*Group)
	return ok
}
