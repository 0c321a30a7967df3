package node

import (
	"context"

	"github.com/redis/go-redis/v9"
)

// Finder leads to a standalone master whose address a user's callback gives, and whose options may depend on that address.
type Finder struct {
	Addr    func(context.Context) (string, error)
	Options func(addr string) *redis.Options // the result is read-only
}

// find returns the options for the next connection, within the dial timeout.
func (n *Node) find(ctx context.Context, d *dialing, r Route) (*redis.Options, error) {
	switch {
	case r.Finder != nil:
	case n.route.Current == nil:
		return n.opts, nil // a copy: the user may still write to r.Options
	default:
		return ClientOptions(r.Options, n.timeout), nil
	}
	d.hasCredentials.Store(true) // a delay is no proof that they are missing
	ctx, cancel := context.WithTimeout(ctx, n.opts.DialTimeout)
	defer cancel()
	found, err := outlast(ctx, &n.strays, n.opts.DialTimeout, func() (_ ticket, err error) {
		defer recoverReply(&err)
		addr, err := r.Finder.Addr(ctx)
		if err != nil {
			return ticket{}, defused(err)
		}
		if last := n.lookup.found.Swap(addr); last != nil && last != addr {
			n.Abort() // the old master is replaced, even if we cannot reach the new one
		}
		return ticket{opts: ClientOptions(r.Finder.Options(addr), n.timeout)}, nil
	})
	return found.opts, err
}
