package permit

import (
	"context"
	"math/rand/v2"
)

// Effort is after how many scans a search gives up, if other calls take each free permit first.
type Effort int

const (
	// Brief is for a call that can wait instead.
	Brief Effort = 3
	// Thorough is for one that cannot. If Most calls of different processes race for as many
	// permits, each scan serves half of them or more.
	Thorough Effort = 32
)

const (
	// permitsPerGuess is how many permits a server scans in about the time of a round. A larger
	// semaphore is worth more guesses.
	permitsPerGuess = 256
	// emptyScans is how many scans must leave a call without a permit, unless one shows the
	// semaphore full. Nodes answer at different instants, so a caller that moves from one permit to
	// another can seem to have both.
	emptyScans = 3
)

// Search calls try for one permit after another, at least once, for as long as that reports it
// taken. It returns true if the result of the last try stands for the whole semaphore. It returns
// false if a permit may still be free: the effort is used up, too few nodes have answered a scan,
// or ctx has ended or stop is closed.
func (s *Semaphore) Search(ctx context.Context, stop <-chan struct{}, effort Effort, try func(permit int) (taken bool)) (settled bool) {
	isTaken := func(permit int) bool {
		defer s.tried(permit)
		return try(permit)
	}
	for range 1 + s.permits/permitsPerGuess {
		if !isTaken(s.guess()) {
			return true
		}
		if ctx.Err() != nil {
			return false
		}
	}
	empty := 0
	for range effort {
		v := s.awaitScan(ctx, stop)
		if v == nil {
			return false
		}
		switch permit, ok := s.pick(v); {
		case ok:
			if !isTaken(permit) {
				return true
			}
		case v.full:
			return true
		case v.quorate && empty+1 < emptyScans:
			empty++
		case len(v.unknown) == 0:
			return true
		default:
			// The error of this attempt names the nodes that are missing.
			taken := try(v.unknown[rand.N(len(v.unknown))])
			return !taken || v.quorate
		}
	}
	return false
}

// guess returns a random permit; if possible, one that no other search asks for.
func (s *Semaphore) guess() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	permit := rand.N(s.permits)
	for len(s.trying) < s.permits && s.trying[permit] {
		permit = (permit + 1) % s.permits
	}
	s.trying[permit] = true
	return permit
}

// awaitScan returns the result of a new scan; nil if ctx ends or stop is closed first.
func (s *Semaphore) awaitScan(ctx context.Context, stop <-chan struct{}) *view {
	s.mu.Lock()
	sc := s.wantScan()
	s.mu.Unlock()
	select {
	case <-sc.done:
		return &sc.view
	case <-ctx.Done():
	case <-stop:
	}
	return nil
}

// pick returns a free permit that no other search asks for.
func (s *Semaphore) pick(v *view) (permit int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		if permit, ok = v.takeFree(); !ok {
			return 0, false
		}
		if !s.trying[permit] {
			s.trying[permit] = true
			return permit, true
		}
	}
}

func (s *Semaphore) tried(permit int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.trying, permit)
}
