package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redlock/redlock/internal/hook/anchor"
	"github.com/redlock/redlock/internal/target"
)

// library has what our own command and redlocktest need beyond the API. Package internal/hook
// documents its methods.
type library struct{}

func init() { anchor.Library = library{} }

func (library) NewPool(nodes []target.Target, opts ...Option) (*Pool, error) {
	o, err := newPoolOptions(opts)
	if err != nil {
		return nil, err
	}
	return startChecked(nodes, o)
}

func (library) AssumeGuard(d time.Duration) Option {
	return poolOption(func(o *poolOptions) { WithRestartGuard(d).configurePool(o); o.assumed = true })
}

func (library) Probe(ctx context.Context, p *Pool, nodes []int, retry func(why error, settled bool) bool) error {
	return p.ready(ctx, &readyProbe{nodes, retry})
}

func (library) InspectPlain(ctx context.Context, p *Pool, resource string) (*Holding, error) {
	return p.inspect(ctx, resource, 1)
}

func (library) NoVote(p *Pool, i int) error { return p.noVote(i) }

func (library) Describe(err error) (verdict string, nodes []string) {
	var failed *QuorumError
	if e := new(unconfirmed); errors.As(err, &e) {
		failed = (*QuorumError)(e)
	} else if !errors.As(err, &failed) {
		return err.Error(), nil
	}
	return failed.summary(), groupNodes(failed.causes())
}
