package dial

import (
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/node/wire"
)

// Finder leads to a standalone master whose address a user's callback gives, and whose options may
// depend on that address.
type Finder struct {
	Addr    func(context.Context) (string, error)
	Options func(addr string) *redis.Options // the result is read-only
}

// find returns the options for the next connection, within the dial timeout.
func (d *Dialer) find(ctx context.Context, a *Attempt, r Route) (*redis.Options, error) {
	switch {
	case r.Finder != nil:
	case d.cfg.Route.Current == nil:
		return d.opts, nil // a copy: the user may still write to r.Options
	default:
		return clientOptions(r.Options, d.cfg.Patience), nil
	}
	a.hasCredentials.Store(true) // a delay is no proof that they are missing
	ctx, cancel := context.WithTimeout(ctx, d.opts.DialTimeout)
	defer cancel()
	found, err := callOrAbandon(ctx, &d.hung, d.opts.DialTimeout, func() (_ ticket, err error) {
		defer wire.Recover(&err)
		addr, err := r.Finder.Addr(ctx)
		if err != nil {
			return ticket{}, wire.SafeError(err)
		}
		if last := d.foundAddr.Swap(addr); last != nil && last != addr {
			d.cfg.MasterMoved() // the old master is replaced, even if we cannot reach the new one
		}
		return ticket{opts: clientOptions(r.Finder.Options(addr), d.cfg.Patience)}, nil
	})
	return found.opts, err
}
