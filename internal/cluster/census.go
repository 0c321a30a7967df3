package cluster

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// census is what the servers have said at one time.
type census struct {
	asked   clock.Instant
	reports []report // one for each server that has answered
	err     error    // why there are none
}

// locate returns the owner that most other masters name. Between equals the cluster's own rule decides: the higher epoch.
func (c census) locate(slot int) (Location, error) {
	if len(c.reports) == 0 {
		return Location{}, c.err
	}
	best, epoch := Location{}, int64(-1)
	for _, r := range c.reports {
		owner, ok := r.Owner(slot)
		if !ok || r.addrs[owner.ID] == "" {
			continue
		}
		if ids := c.witnesses(slot, owner.ID); cmp.Or(cmp.Compare(len(ids), len(best.Witnesses)), cmp.Compare(owner.epoch, epoch)) > 0 {
			best, epoch = Location{Addr: r.addrs[owner.ID], ID: owner.ID, Witnesses: ids, Asked: c.asked}, owner.epoch
		}
	}
	if best.ID == "" {
		return Location{}, reason.Format("no master serves slot %d: check the cluster with redis-cli --cluster check", slot)
	}
	return best, nil
}

// witnesses returns the other masters that name a server as the owner of a slot.
func (c census) witnesses(slot int, id string) (ids []string) {
	for _, r := range c.reports {
		if owner, _ := r.Owner(slot); owner.ID == id && r.Self != id && r.isMaster() {
			ids = append(ids, r.Self)
		}
	}
	return ids
}

// has returns whether the server with this ID has answered.
func (c census) has(id string) bool {
	return slices.ContainsFunc(c.reports, func(r report) bool { return r.Self == id })
}

// hasMajority returns whether most masters have answered.
func (c census) hasMajority() bool {
	answered, masters := 0, 0
	for _, r := range c.reports {
		if masters = max(masters, len(r.Masters)); r.isMaster() {
			answered++
		}
	}
	return answered > masters/2
}

func (c census) addrs() map[string]string {
	all := map[string]string{}
	for _, r := range c.reports {
		maps.Copy(all, r.addrs)
	}
	return all
}

// visit is one question to a server, and its result.
type visit struct {
	addr string
	id   string // whom we expect there, for an address may pass to a server of another cluster. Empty for a seed
	report
	err error
}

// crawl is a census under way.
type crawl struct {
	census
	l     *Locator
	ctx   context.Context
	done  chan visit
	open  map[string]bool // by address: true while its answer is outstanding
	count int             // of those
}

// take takes a census. l.turn must be held.
func (l *Locator) take(ctx context.Context) census {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c := &crawl{census: census{asked: l.clock.Now()}, l: l, ctx: ctx, done: make(chan visit), open: map[string]bool{}}
	if c.findAny() {
		c.hearMasters()
	}
	return c.census
}

// findAny asks the seeds and then the known servers, each when the last has failed or is slow, until one answers.
func (c *crawl) findAny() bool {
	l := c.l
	var queue []visit
	for i := range l.seeds {
		queue = append(queue, visit{addr: l.seeds[(l.first+i)%len(l.seeds)]})
	}
	for _, id := range slices.Sorted(maps.Keys(l.known)) {
		queue = append(queue, visit{addr: l.known[id], id: id})
	}
	timer := time.NewTimer(l.patience)
	defer timer.Stop()
	for {
		for started := false; len(queue) > 0 && !started; queue = queue[1:] {
			started = c.start(queue[0])
		}
		if c.count == 0 {
			return false
		}
		timer.Reset(l.patience)
		select {
		case v := <-c.done:
			if c.add(v) {
				l.first = max(0, slices.Index(l.seeds, v.addr))
				return true
			}
		case <-timer.C:
		case <-c.ctx.Done():
			return false
		}
	}
}

// hearMasters waits for the masters that any report names. Each gets as long as the first answer took, and some patience. Once most
// have answered, the others hold it up for little longer.
func (c *crawl) hearMasters() {
	const patiences = 4
	timer := time.NewTimer(c.l.clock.Mono() - c.asked.Mono + patiences*c.l.patience)
	defer timer.Stop()
	for most := false; c.awaitsMaster(); {
		if !most && c.hasMajority() {
			most = true
			timer.Reset(c.l.patience)
		}
		select {
		case v := <-c.done:
			c.add(v)
		case <-timer.C:
			return
		case <-c.ctx.Done():
			return
		}
	}
}

// awaitsMaster asks the masters that have not been asked, and returns whether the answer of any is outstanding.
func (c *crawl) awaitsMaster() (some bool) {
	for _, r := range c.reports {
		for _, m := range r.Masters {
			if addr := r.addrs[m.ID]; addr != "" && !c.has(m.ID) {
				c.start(visit{addr: addr, id: m.ID})
				some = some || c.open[addr]
			}
		}
	}
	return some
}

// start asks a server, unless that was done. Its goroutine ends with the census, or with a dialer that ignores this.
func (c *crawl) start(v visit) bool {
	if _, asked := c.open[v.addr]; asked {
		return false
	}
	if _, busy := c.l.asking.LoadOrStore(v.addr, true); busy {
		c.open[v.addr] = false
		c.err = cmp.Or(c.err, error(reason.Text(v.addr+": an earlier attempt to connect has not ended")))
		return false
	}
	c.open[v.addr] = true
	c.count++
	go func() {
		v.report, v.err = c.l.ask(c.ctx, v.addr)
		c.l.asking.Delete(v.addr)
		select {
		case c.done <- v:
		case <-c.ctx.Done():
		}
	}()
	return true
}

// add takes the result of a visit, and returns whether that is a new report.
func (c *crawl) add(v visit) bool {
	c.open[v.addr] = false
	c.count--
	if v.err == nil && v.id != "" && v.Self != v.id {
		v.err = reason.Text("another server has its address now")
	}
	switch {
	case v.err != nil:
		c.err = cmp.Or(c.err, error(reason.Format("the cluster's servers cannot be asked for its master: %s: %v", v.addr, v.err)))
	case !c.has(v.Self):
		c.reports = append(c.reports, v.report)
		return true
	}
	return false
}
