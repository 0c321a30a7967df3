package redlock

import (
	"cmp"
	"time"
)

// settings returns the settings of one call, and how it waits: the pool's defaults, overridden by the call's options.
func (o *poolOptions) settings(opts []LockOption) (settings, patience, error) {
	l, err := o.merge(opts)
	if err != nil {
		return settings{}, patience{}, err
	}
	t, err := o.terms(&l)
	if err != nil {
		return settings{}, patience{}, err
	}
	p := policy{kind: l.kind, fair: l.fair, nested: l.nested, leads: l.leads, once: l.once, minHold: l.minHold, label: l.who(),
		permits: l.permits, polls: l.polls(), nodeTimeout: t.ttl / timeoutShare}
	if p.polls && p.fair {
		return settings{}, patience{}, errPollingAndFair
	}
	if o.nodeTimeout > 0 {
		p.nodeTimeout = min(p.nodeTimeout, o.nodeTimeout)
	}
	if p.grace, err = l.graceFor(&t); err != nil {
		return settings{}, patience{}, err
	}
	return settings{t, p}, l.patience(), l.checkHold(&t)
}

// merge returns the pool's defaults, overridden by a call's options. WithTTL overrides a default WithLease and the other way round. WithLease
// overrides a default WithMaxHold.
func (o *poolOptions) merge(opts []LockOption) (lockOptions, error) {
	l := o.lock
	if len(opts) > 0 {
		var call lockOptions
		for _, opt := range opts {
			if opt != nil {
				opt.configureLock(&call)
			}
		}
		if call.err != nil {
			return l, call.err
		}
		if call.lease > 0 && call.maxHold > 0 {
			return l, errLeaseAndMaxHold
		}
		l.override(&call)
	}
	if l.lease > 0 && l.maxHold > 0 {
		return l, errLeaseAndMaxHold
	}
	return l, nil
}

var errLeaseAndMaxHold = usageError("WithLease and WithMaxHold exclude each other: a lease is its own limit")

// override takes what a call has set.
func (o *lockOptions) override(call *lockOptions) {
	if call.ttl > 0 {
		o.ttl, o.lease = call.ttl, 0
	}
	if call.lease > 0 {
		o.lease, o.maxHold = call.lease, 0
	}
	if call.maxHold > 0 {
		o.maxHold = call.maxHold
		if call.lease == 0 {
			o.lease = 0
		}
	}
	if call.minHold > 0 {
		o.minHold, o.once = call.minHold, call.once
	}
	if call.retryMax > 0 {
		o.retryMin, o.retryMax = call.retryMin, call.retryMax
	}
	if call.labelled {
		o.label, o.labelled = call.label, true
	}
	o.grace, o.maxWait = cmp.Or(call.grace, o.grace), cmp.Or(call.maxWait, o.maxWait)
	o.fair, o.nested, o.toCompletion = o.fair || call.fair, o.nested || call.nested, o.toCompletion || call.toCompletion
	o.kind, o.leads, o.permits = call.kind, call.leads, call.permits
}

// terms returns for how long a lock with these options lasts.
func (o *poolOptions) terms(l *lockOptions) (terms, error) {
	t := terms{ttl: wholeMillis(cmp.Or(l.ttl, defaultTTL)), maxHold: l.maxHold}
	if l.lease > 0 {
		t = leaseTerms(l.lease, min(t.ttl, o.guard), o.guard, o.drift)
	}
	if o.guard > 0 && t.ttl > o.guard {
		return t, usageError("a TTL of %v is more than the restart guard of %v: a node that forgot such a lock would vote again "+
			"while it is held. A shorter TTL does, for a lock is renewed while it is held; or set WithRestartGuard(%v), which all clients of the "+
			"keyspace must change together", t.ttl, o.guard, t.ttl)
	}
	if t.validity = validity(o.drift, t.ttl); t.validity < time.Millisecond {
		return t, usageError("a TTL of %v leaves nothing after the drift allowance of %v; the smallest that works is %v",
			t.ttl, o.drift.Allowance(t.ttl), smallestTTL(o.drift))
	}
	return t, nil
}

// checkHold returns an error if the minimum hold does not fit the lock.
func (o *lockOptions) checkHold(t *terms) error {
	lease := t.longLease
	if t.fixed {
		lease = t.validity
	}
	switch {
	case o.once && t.isLease():
		return usageError("WithOnce and WithLease exclude each other: use WithMaxHold to limit the work")
	case o.once && o.kind == shared:
		return usageError("WithOnce does not fit a read lock: readers do not keep each other out, so each of them would run the job")
	case t.isLease() && o.minHold > lease:
		return usageError("WithMinHold(%v) is longer than the lease, which lasts for %v: use WithMaxHold to limit the work", o.minHold, lease)
	}
	return nil
}

// who returns the label.
func (o *lockOptions) who() string {
	if o.labelled {
		return o.label
	}
	return defaultLabel
}
