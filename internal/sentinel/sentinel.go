// Package sentinel reaches the master that Redis Sentinels name.
package sentinel

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/dialtrace"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/reason"
)

// defaultDialTimeout is that of go-redis.
const defaultDialTimeout = 5 * time.Second

// Options returns options whose Dialer asks o's Sentinels for the master, and dials it. A dial that
// finds the master replaced, or cut off, closes the earlier connections. Nothing runs between
// dials, so nothing needs closing. Their Addr is only a name: master@first-sentinel. They always
// lead to the master, whatever o says about replicas.
func Options(o *redis.FailoverOptions) *redis.Options {
	username, password := o.SentinelUsername, o.SentinelPassword
	return OptionsWithLogin(o, func() (string, string) { return username, password })
}

// OptionsWithLogin is Options with a provider of the Sentinels' credentials, which each dial calls.
func OptionsWithLogin(o *redis.FailoverOptions, login func() (username, password string)) *redis.Options {
	g := group{*o}
	g.SentinelAddrs = nil
	for _, addr := range reason.SafeAddrs(o.SentinelAddrs, o.Dialer != nil) {
		if !slices.Contains(g.SentinelAddrs, addr) { // one Sentinel must not vote twice
			g.SentinelAddrs = append(g.SentinelAddrs, addr)
		}
	}
	if g.DialTimeout <= 0 {
		g.DialTimeout = defaultDialTimeout
	}
	own := new(Connections)
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		g := g
		g.SentinelUsername, g.SentinelPassword = login()
		shared, _ := ctx.Value(connectionsKey{}).(*Connections)
		return g.dialMaster(ctx, cmp.Or(shared, own))
	}
	name := g.MasterName
	if len(g.SentinelAddrs) > 0 {
		name += "@" + g.SentinelAddrs[0]
	}
	master := goredis.Connection(&g.FailoverOptions)
	master.Network, master.Addr, master.Dialer = "tcp", name, dial
	master.ReadTimeout, master.WriteTimeout = g.ReadTimeout, g.WriteTimeout
	return master
}

// MasterName returns the master's name if o is from Options.
func MasterName(o *redis.Options) (name string, ok bool) {
	name, _, ok = strings.Cut(o.Addr, "@")
	// An address that fails these checks is a socket's path, or a login before an address.
	return name, ok && o.Network == "tcp" && !strings.Contains(name, ":")
}

// group is a master and the Sentinels that watch it.
type group struct{ redis.FailoverOptions }

func (g *group) dialMaster(ctx context.Context, open *Connections) (net.Conn, error) {
	if dialtrace.TimeoutOf(ctx) == nil { // a pool keeps the dial timeout itself
		limited, cancel := context.WithTimeout(ctx, g.DialTimeout)
		defer cancel()
		ctx = limited
	}
	p, decided := g.poll(ctx)
	if !decided {
		return nil, g.failure(p, open.hasPolled())
	}
	addr := p.master()
	track := open.keepOnly(addr)
	if addr == "" {
		return nil, g.failure(p, open.hasPolled())
	}
	nc, err := g.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return track(nc), nil
}

// poll asks all Sentinels at once, and returns as soon as a majority agrees. Without one, it
// decides by the views that it has after half of the dial timeout; the master needs the other half.
// It decides nothing if ctx ends first, or if no Sentinel has a view. Its goroutines have ended
// when it returns.
func (g *group) poll(ctx context.Context) (p poll, decided bool) {
	type answer struct {
		sentinel int
		view     view
	}
	answers := make(chan answer, len(g.SentinelAddrs))
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	for i, addr := range g.SentinelAddrs {
		p = append(p, view{err: context.DeadlineExceeded})
		asking.Go(func() {
			v, err := g.ask(ctx, addr)
			if err != nil {
				v = view{err: err}
			}
			answers <- answer{i, v}
		})
	}

	due, late := time.Now().Add(g.DialTimeout/2), false
	var patience <-chan time.Time
	for pending := len(p); pending > 0 && p.majority() == "" && !late; {
		select {
		case a := <-answers:
			p[a.sentinel] = a.view
			pending--
			// Slow DNS has held up all Sentinels alike, and must not let the first one decide.
			if patience == nil && p.answered() {
				patience = time.After(time.Until(due) + dialtrace.TimeoutOf(ctx).DNSTime())
			}
		case <-patience:
			late = true
		}
	}
	return p, p.answered() && ctx.Err() == nil
}

// ask returns the view of one Sentinel.
func (g *group) ask(ctx context.Context, addr string) (_ view, err error) {
	defer func() {
		if recover() != nil { // a parser fed with nonsense
			err = reason.Unexpected
		}
		if lookup := new(net.DNSError); errors.As(err, &lookup) && lookup.Timeout() {
			err = reason.SlowDNS
		} else if err != nil && ctx.Err() != nil {
			err = ctx.Err() // a closed connection is but its effect
		}
	}()
	detour, end := dialtrace.Detour(ctx)
	defer end()
	nc, err := g.dial(detour, addr)
	if err != nil {
		return view{}, err
	}
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { hangUp(nc) })() // go-redis does not heed cancellation
	o := goredis.SentinelLogin(&g.FailoverOptions)
	o.Addr, o.Dialer = addr, func(context.Context, string, string) (net.Conn, error) { return nc, nil }
	o.Protocol, o.DisableIdentity, o.MaxRetries, o.ReadTimeout = 2, true, -1, -1
	o.PoolSize, o.ReadBufferSize, o.WriteBufferSize = 1, 4096, 4096
	c := redis.NewClient(o)
	defer c.Close()
	return readView(context.WithoutCancel(ctx), c, g.MasterName)
}

// failure returns the error of a poll that has found no master. haveAnswered says that the
// Sentinels have answered some poll, which proves that the TLS settings fit.
func (g *group) failure(p poll, haveAnswered bool) error {
	var each []string
	for i, v := range p {
		each = append(each, g.SentinelAddrs[i]+": "+g.explain(v, haveAnswered))
	}
	who := "no Sentinel"
	if p.answered() {
		who = "no majority of the Sentinels"
	}
	err := reason.Format("%s names the master %q (%s)", who, g.MasterName, cmp.Or(strings.Join(each, "; "), "none is given"))
	if slices.ContainsFunc(p, func(v view) bool { return reason.IsHangUp(v.err) }) {
		return reason.HungUp(err)
	}
	if slices.ContainsFunc(p, func(v view) bool { return reason.IsRejection(v.err) }) {
		return reason.Rejected(err)
	}
	return err
}

// explain says why a Sentinel's view has led to no master, and what to do.
func (g *group) explain(v view, haveAnswered bool) string {
	if v.isCutOff() {
		return "it hears neither most Sentinels nor all replicas, so it may have missed a failover; list all Sentinels, and bring them back " +
			"or, if they are gone for good, send it SENTINEL RESET"
	}
	if v.err == nil {
		return "it names " + v.master
	}
	switch text := v.err.Error(); {
	case errors.Is(v.err, redis.Nil):
		return "it watches no master of that name; check master_name"
	case strings.Contains(text, "NOAUTH"), strings.Contains(text, "WRONGPASS"):
		return "it refuses the login; the Sentinels' user and password go before the @ of the URL, and the master's into ?username= and ?password="
	case strings.HasPrefix(text, "ERR unknown command"):
		return "it is not a Sentinel; give the Sentinels' addresses, usually with port 26379"
	}
	why := reason.WithTLSAdvice(v.err, g.TLSConfig != nil)
	if haveAnswered {
		why = reason.OfKnownServer(v.err)
	}
	return reason.WithoutSecrets(reason.Of(why), g.SentinelPassword).Error()
}

// dial connects to a Sentinel or the master.
func (g *group) dial(ctx context.Context, addr string) (net.Conn, error) {
	if g.Dialer != nil {
		return g.Dialer(ctx, "tcp", addr)
	}
	return goredis.Dialer(g.TLSConfig)(ctx, "tcp", addr)
}
