package failover

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// Kind is a way to fail over.
type Kind struct {
	Name   string
	ByHand bool // there is no Sentinel: the endpoint leads to the server that the drill promotes
	play   func(d *drill)
}

// Kinds returns all ways to fail over. Those that Sentinels carry out come first.
func Kinds() []Kind {
	return []Kind{
		{"killed", false, killed},
		{"cut off", false, cutOff},
		{"frozen", false, frozen},
		{"lock unknown to the replicas", false, unreplicated},
		{"planned", false, planned},
		{"cut off, replaced at once", true, cutOff},
		{"replicas behind, replaced at once", true, unreplicated},
		{"promoted by hand", true, promotedByHand},
		{"there and back", true, thereAndBack},
		{"cut off, then frozen for long", true, cutOffThenFrozen},
		{"frozen for long, then cut off", true, frozenThenCutOff},
	}
}

// killed: the master dies. It comes back empty and believes that it is a master, until a Sentinel finds it.
func killed(d *drill) {
	d.strike("%s is killed", d.old.Addr())
	d.old.Kill()
	next := d.awaitPromotion()
	d.old.Restart()
	d.say("%s is back, empty", d.old.Addr())
	d.awaitVote(next)
}

// frozen: the master stands still until its replica is promoted, then continues as if nothing had happened. Clients
// that still resolve the name to it find a master.
func frozen(d *drill) {
	d.strike("%s is frozen", d.old.Addr())
	d.old.Freeze()
	next := d.awaitPromotion()
	d.old.Thaw()
	d.say("%s goes on", d.old.Addr())
	d.awaitVote(next)
}

// cutOff: the master loses its replicas and the Sentinels, but still serves the clients that reach it.
func cutOff(d *drill) {
	d.strike("%s is cut off from its replicas and Sentinels; clients still reach it", d.old.Addr())
	d.old.CutOff()
	if d.g.watch == nil {
		d.replace()
	}
	next := d.awaitPromotion()
	d.awaitVote(next)
	d.old.Rejoin()
	d.say("%s is connected again", d.old.Addr())
	if d.g.watch == nil {
		require.NoError(d.t, d.old.Follow(next))
	}
}

// unreplicated: the master grants locks that never reach a replica, and dies.
func unreplicated(d *drill) {
	d.strike("%s cannot send anything to its replicas", d.old.Addr())
	d.old.CutOff()
	d.awaitTakes(time.Now())
	d.old.Kill()
	d.say("%s has granted a lock since, and is killed", d.old.Addr())
	if d.g.watch == nil {
		d.replace()
	}
	next := d.awaitPromotion()
	d.awaitVote(next)
	d.old.Restart()
	d.old.Rejoin()
	d.say("%s is back, empty", d.old.Addr())
	if d.g.watch == nil {
		require.NoError(d.t, d.old.Follow(next))
	}
}

// planned: an operator asks a Sentinel to fail over. The old master continues until it is told.
func planned(d *drill) {
	d.strike("a Sentinel is asked to fail over from %s", d.old.Addr())
	d.g.watch.failOver(d.t, d.g)
	d.awaitVote(d.awaitPromotion())
}

// promotedByHand: a replica is promoted, and the old master is told only later. Another replica stays with it until then,
// so that no min-replicas-to-write stops it.
func promotedByHand(d *drill) {
	next := d.g.replicaOf(d.old)
	d.strike("%s is promoted by hand; %s is told later", next.Addr(), d.old.Addr())
	d.promote(next)
	d.followLater(next)
	d.awaitVote(next)
}

// thereAndBack: like promotedByHand, followed by a failover back to the old master. That is still the same process, but
// its old data was replaced by a copy that lacks the locks it granted last. The first rival asks nothing while the
// server is a replica, so its connection does not show it any of that.
func thereAndBack(d *drill) {
	next := d.g.replicaOf(d.old)
	d.strike("%s is promoted by hand; %s is told later", next.Addr(), d.old.Addr())
	d.promote(next)
	time.Sleep(d.Failover * 7 / 10)
	d.rivals[0].silent.Lock()
	d.g.follow(next)
	d.g.awaitWhole()
	d.promote(d.old)
	d.g.follow(d.old)
	d.g.awaitWhole() // it refuses writes before
	d.rivals[0].silent.Unlock()
	d.say("back to %s", d.old.Addr())
	d.awaitVote(d.old)
}

// cutOffThenFrozen: the master wakes when its successor grants locks. INFO shows how long its replicas have been silent,
// but it accepts writes until it counts them again, up to a second later.
func cutOffThenFrozen(d *drill) {
	d.strike("%s is cut off from its replicas, and then frozen", d.old.Addr())
	d.old.CutOff()
	time.Sleep(100 * time.Millisecond) // it reads what was on its way
	d.old.Freeze()
	d.wakeBesideSuccessor()
}

// frozenThenCutOff: the same, but acknowledgements wait in the master's sockets. It takes them for new when it wakes, so
// INFO shows no lag, and it accepts writes for another min-replicas-max-lag.
func frozenThenCutOff(d *drill) {
	d.strike("%s is frozen, and then cut off from its replicas", d.old.Addr())
	d.old.Freeze()
	time.Sleep(1500 * time.Millisecond) // replicas acknowledge once a second
	d.old.CutOff()
	d.wakeBesideSuccessor()
}

// wakeBesideSuccessor replaces the frozen master, takes a lock on the new one, and thaws the old one. A client that still
// has the old address asks for the same lock, for as long as the old master may accept writes.
func (d *drill) wakeBesideSuccessor() {
	d.t.Helper()
	d.replace()
	next := d.awaitPromotion()
	d.awaitVote(next)

	const resource = "contested"
	at := d.struck.Format("-15:04:05")
	current := d.client("current"+at, d.masters())
	defer current.close()
	stale := d.client("stale"+at, func() (all []*redis.Client) {
		for _, g := range d.groups {
			all = append(all, redis.NewClient(&redis.Options{Addr: g.endpoint.at(d.struck).Addr()}))
		}
		return all
	})
	defer stale.close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	held := current.lock(ctx, resource)
	if held == nil {
		d.t.Fatalf("%s grants no lock to a new client", next.Addr())
	}
	defer unlock(held)

	d.overslept = true
	d.old.Thaw()
	d.say("%s goes on", d.old.Addr())
	for end := time.Now().Add(d.MaxLag + time.Second); time.Now().Before(end); time.Sleep(writeEvery) {
		if l, err := stale.TryLock(ctx, stale.pool, resource); err == nil {
			l.Check() // the history shows both owners
			held.Check()
			unlock(l)
		}
	}
	d.old.Rejoin()
	require.NoError(d.t, d.old.Follow(next))
}

// promote makes a replica the master that the group's endpoint leads to.
func (d *drill) promote(next *servers.Server) {
	d.t.Helper()
	require.NoError(d.t, next.Promote())
	d.g.endpoint.lead(next)
	d.wasPromoted()
	d.found = d.promoted
}

// replace promotes a replica and makes the others follow it, like an operator who cannot reach the master.
func (d *drill) replace() {
	d.t.Helper()
	next := d.g.replicaOf(d.old)
	d.promote(next)
	d.g.follow(next, d.old)
}

// followLater lets the old master continue for most of the time that it may. Then it makes all others replicas of next.
func (d *drill) followLater(next *servers.Server) {
	d.t.Helper()
	time.Sleep(d.Failover * 7 / 10)
	d.g.follow(next)
	d.say("%s is told", d.old.Addr())
}
