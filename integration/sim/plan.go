package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock/internal/testkit/coarse"
)

// plan holds the parameters of a schedule. The seed decides them before the schedule begins.
type plan struct {
	Seed        uint64
	Class       class
	Scenario    *scenario // plays in place of random callers and faults; nil in most schedules
	Cluster     topology  // zero: each node has a host of its own
	Nodes, Need int
	Unused      int // empty servers beside the nodes, which only a longer list names
	Clients     int
	Workers     int // of each client
	TTL         time.Duration
	NodeTimeout time.Duration // of a node that the quorum can spare
	// Impatient means that NodeTimeout is that of any other node, too: the clients pass
	// WithNodeTimeout, even if that is the default.
	Impatient bool
	Retry     time.Duration
	Time      time.Duration // virtual
	Delay     time.Duration // one way, on average
	Calm      time.Duration // between faults, on average
	Failover  time.Duration // for how long an old master may go on; 0: the nodes have no replicas
	// Bounded means that the masters have min-replicas-to-write, so clients can tell an old one,
	// however long it goes on.
	Bounded bool
	// Stock means that the only node has replicas without that setting, and clients can tell all the
	// same. It needs Bounded.
	Stock      bool
	Clocks     time.Duration // by how much the nodes' clocks are wrong, at most
	Wall       time.Duration // by how much the first client's wall clock is wrong
	Tick       time.Duration // of the clocks of every other machine, from the first on; 0: none ticks
	Ahead      bool          // the counters are ahead of the nodes' clocks, which were wrong once
	Callers    int           // of each client, beside the workers: they come all at once
	Work       time.Duration // how long a node works on each request
	Reads      bool          // some calls only read
	Fair       bool          // all calls are fair
	Hot        bool          // bursts of plain calls come for one resource, and follow each other
	Polling    int           // so many clients have WithPolling
	HandsOver  bool          // some locks are handed over to other clients
	BestEffort bool          // the clients have no restart guard
	Spellings  bool          // each client names and orders the nodes in a way of its own
	// Rate is how much faster the nodes' clocks run than the clients' clocks: less than the drift
	// factor.
	Rate float64
}

// class is a kind of schedule. It says what goes wrong, and what must hold besides the promises
// that always hold.
type class string

const (
	// calm has nothing but jitter: no lock is lost, and no call fails that has no rival.
	calm class = "calm"
	// In minority, as many nodes as may be away suffer every fault: the same must hold.
	minority  class = "minority"
	storm     class = "storm"     // everything, everywhere
	isolation class = "isolation" // machines freeze, sleep and are cut off; nodes are well
	clocks    class = "clocks"    // nodes' clocks step and run at wrong rates
	amnesia   class = "amnesia"   // many nodes forget, at once or one after the other
	alone     class = "alone"     // the only node fails over, again and again: no lock is lost
	// In operator, locks are revoked and deleted, pools end, and clients have other settings; nodes
	// and machines are well.
	operator class = "operator"
	// In rollout, all nodes restart, one by one or at once, without waiting for votes: no lock is
	// lost.
	rollout class = "rollout"
	// In paced, each node restarts when the previous one votes: no lock is lost, no call fails.
	paced class = "paced"
	// everyday has short stalls, small clock steps and a dead minority: no lock is lost, calls fail
	// only in a stall.
	everyday class = "everyday"
	// In busy, nodes are far away and busy with the many callers of the clients: no lock is lost,
	// no call fails.
	busy class = "busy"
)

func newPlan(seed uint64) plan {
	p := drawPlan(seed)
	// The tick has its own source of randomness, so that it changes no other draw.
	switch r := rand.New(rand.NewPCG(seed, actorTicks<<32)); {
	case p.Scenario != nil || r.IntN(3) > 0:
	case seed < clusterSeeds && r.IntN(16) == 0:
		return pick(r, tickScenarios).plan(seed, r)
	default:
		p.Tick = pick(r, []time.Duration{coarse.WindowsTick, coarse.WindowsTick, between(r, 500*time.Microsecond, coarse.WindowsTick)})
	}
	// So have the schedules with followers.
	switch r := rand.New(rand.NewPCG(seed, actorHot<<32)); {
	case p.Scenario != nil || p.Class == busy:
	case seed < clusterSeeds && seed%51 == 23:
		return followerScenarios[seed/51%uint64(len(followerScenarios))].plan(seed, r)
	default:
		p.Hot = r.IntN(3) == 0
	}
	return p
}

// drawPlan draws all of a plan but the tick and the followers.
func drawPlan(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, actorPlan<<32))
	if seed >= clusterSeeds {
		return clusterPlan(seed, r)
	}
	if seed%51 == 5 {
		return busyScenarios[seed/51%uint64(len(busyScenarios))].plan(seed, r)
	}
	p := plan{Seed: seed}
	p.Class = pick(r, []class{calm, minority, minority, storm, storm, storm, storm, isolation, isolation, isolation, clocks, amnesia, amnesia, amnesia, amnesia, alone,
		operator, operator})
	p.Nodes = pick(r, []int{1, 3, 3, 4, 5, 5, 5, 5})
	if p.Class == minority || p.Class == clocks { // a single node may never be away
		p.Nodes = max(3, p.Nodes)
	}
	p.Need = p.Nodes/2 + 1
	if p.Nodes == 5 && r.IntN(4) == 0 {
		p.Need = 4
	}
	p.TTL = pick(r, []time.Duration{200 * time.Millisecond, 500 * time.Millisecond, time.Second, time.Second, 4 * time.Second, 10 * time.Second})
	p.Failover = pick(r, []time.Duration{0, p.TTL / 4, p.TTL / 2, p.TTL, 2 * p.TTL})
	if p.Class == alone {
		p.Nodes, p.Need = 1, 1
		p.TTL = pick(r, []time.Duration{4 * time.Second, 10 * time.Second})
		p.Failover = pick(r, []time.Duration{p.TTL / 8, p.TTL / 4})
	}
	p.NodeTimeout = min(250*time.Millisecond, p.TTL/4)
	p.Clients = 2 + r.IntN(3)
	p.Workers = 1 + r.IntN(3)
	p.Retry = max(time.Millisecond, p.TTL/200)
	p.Time = min(40*time.Second, 40*p.TTL)
	p.Delay = min(p.NodeTimeout/20, time.Duration(100+r.IntN(2000))*time.Microsecond)
	p.Calm = p.TTL / time.Duration(pick(r, []int{2, 4, 8, 16}))
	p.Rate = pick(r, []float64{0, -0.008, 0.008})
	p.Clocks = pick(r, []time.Duration{p.TTL / 10, p.TTL / 10, time.Hour})
	p.Ahead = r.IntN(4) == 0
	if p.Class == alone {
		p.Calm = 2 * p.TTL
	}
	switch seed % 17 {
	case 0:
		p.relax(r)
	case 9:
		p.burden(r)
	case 4:
		p.deploy(r)
	case 13:
		p.Class, p.Fair, p.Reads, p.Time = calm, true, true, p.Time/2
		p.Delay = pick(r, []time.Duration{p.Delay, between(r, p.Delay, p.farthest())})
	case 3, 8:
		return scenarios[(seed/17*2+seed%17/8)%uint64(len(scenarios))].plan(seed, r)
	default:
		p.Reads, p.HandsOver = r.IntN(2) == 0, r.IntN(3) == 0
		// No setting of the servers keeps a shorter F.
		p.Bounded = p.Failover >= 3*time.Second && r.IntN(3) > 0
		p.Stock = p.Bounded && p.Nodes == 1 && seed%2 == 0
		if r.IntN(4) == 0 || p.Class == clocks && r.IntN(2) == 0 {
			p.Delay = between(r, p.Delay, p.farthest())
		}
		if seed%17 == 11 {
			p.Polling = 1 + r.IntN(p.Clients)
		}
		p.Spellings = seed%17 >= 15
		// Where no node forgets a key, best effort has to keep the promises of a handoff, too.
		p.BestEffort = p.HandsOver && (p.Class == calm || p.Class == isolation) && seed%2 == 0
	}
	p.Impatient = p.Impatient || seed%7 == 0
	if p.Class != storm && p.Class != clocks { // only one clock may go wrong during a wait
		p.Wall = pick(r, []time.Duration{0, 0, -8 * time.Hour, 8 * time.Hour})
	}
	return p
}

// deploy turns p into a plan of rollouts, with the library's default settings.
func (p *plan) deploy(r *rand.Rand) {
	p.Class, p.Clients, p.Reads, p.HandsOver = rollout, 2, true, r.IntN(3) == 0
	if p.spare() > 0 && r.IntN(2) == 0 {
		p.Class = paced
	}
	p.TTL, p.Failover, p.NodeTimeout, p.Retry = 30*time.Second, 15*time.Second, 250*time.Millisecond, 150*time.Millisecond
	p.Time, p.Calm, p.Clocks, p.Ahead = 5*time.Minute, p.TTL, time.Second, false
	p.Delay = pick(r, []time.Duration{p.Delay, between(r, p.Delay, p.farthest())})
}

// relax turns p into a plan of class everyday, with the library's default TTL.
func (p *plan) relax(r *rand.Rand) {
	p.Class, p.Reads, p.Spellings = everyday, true, r.IntN(2) == 0
	p.TTL, p.Failover, p.Retry = 30*time.Second, 15*time.Second, 150*time.Millisecond
	p.Time, p.Calm, p.Clocks, p.Ahead = 2*time.Minute, 2*time.Second, time.Second, false
	anySetting(p, r)
	p.Need, p.HandsOver = p.Nodes/2+1, r.IntN(2) == 0
}

// tickOf returns the tick of the clocks of client i's machine; 0 if they are exact.
func (p plan) tickOf(i int) time.Duration {
	if i%2 != 0 {
		return 0
	}
	return p.Tick
}

// setsTimeout returns whether the clients pass WithNodeTimeout.
func (p plan) setsTimeout() bool {
	return p.Impatient || p.NodeTimeout != min(250*time.Millisecond, p.TTL/4)
}

// patience returns how long a round waits for a node that the quorum needs.
func (p plan) patience() time.Duration {
	if p.setsTimeout() {
		return p.NodeTimeout
	}
	return min(3*time.Second, p.TTL/4)
}

// pollPause returns the longest pause of a client that polls.
func (p plan) pollPause() time.Duration { return 10 * max(p.Retry, 2*p.Delay) }

// warmUp returns how long the first use of a keyspace may take.
func (p plan) warmUp() time.Duration { return 16 * p.NodeTimeout }

// wait returns for how long a node that forgot its locks has no vote, generously.
func (p plan) wait() time.Duration { return (p.TTL + p.Failover) * 5 / 4 }

// farthest returns the longest delay at which the nodes answer in time, also for a lock with half
// the TTL.
func (p plan) farthest() time.Duration { return min(p.NodeTimeout, p.TTL/8) / 6 }

// burden turns p into a plan of class busy. A node answers in time, even behind a full pipeline of
// another client.
func (p *plan) burden(r *rand.Rand) {
	p.Class, p.Clients = busy, 2
	p.Nodes, p.Need, p.Failover = 3, 2, 0
	// A lock's time begins when its first request leaves. By then one node may be a second behind
	// another.
	p.TTL, p.NodeTimeout, p.Time = 2*time.Second, 250*time.Millisecond, 5*time.Second
	p.Callers = pick(r, []int{500, 2000, 8000})
	p.Delay = pick(r, []time.Duration{100 * time.Microsecond, 10 * time.Millisecond, 80 * time.Millisecond})
	p.Work = 50 * time.Microsecond
	if p.Delay > p.NodeTimeout/4 {
		p.Work = 20 * time.Microsecond
	}
}

// gentle returns whether no holder of a lock may notice any of the faults.
func (p plan) gentle() bool {
	return p.steady() || p.available() || p.Class == clocks || p.Class == alone || p.Class == rollout
}

// available returns whether every call without a rival must succeed, unless all nodes stall.
func (p plan) available() bool {
	return p.Class == calm || p.Class == minority || p.Class == busy || p.Class == paced || p.Class == everyday
}

// steady returns whether every request is answered in time.
func (p plan) steady() bool { return p.Class == calm || p.Class == operator }

// durable returns whether the nodes keep every key for as long as they were told to.
func (p plan) durable() bool { return p.steady() || p.Class == isolation || p.Class == busy }

// config returns the settings of the keyspace's clients.
func (p plan) config() config {
	return config{nodes: p.Nodes, need: p.Need, guard: p.TTL, failover: p.Failover}
}

// name returns what the report counts the schedule as.
func (p plan) name() class {
	if p.Scenario != nil {
		return p.Scenario.name
	} else if p.Cluster.Shards > 0 {
		return class(fmt.Sprintf("%s, votes=%d: %s", clustered, p.Nodes, p.Class))
	}
	return p.Class
}

// directed stands for all scenarios.
const directed class = "directed"

func (p plan) is(c class) bool {
	return p.name() == c || c == directed && p.Scenario != nil || c == p.Class && p.Scenario == nil
}

// spare returns how many nodes may be away without anybody noticing.
func (p plan) spare() int { return p.Nodes - p.Need }

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// fork returns a source of randomness for another goroutine.
func fork(r *rand.Rand) *rand.Rand { return rand.New(rand.NewPCG(r.Uint64(), 0)) }

// between returns a random duration, at least low and less than high.
func between(r *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(r.Int64N(int64(max(1, high-low))))
}
