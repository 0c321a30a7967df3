package peer

import (
	"slices"
	"strings"
)

// PauseMode says which commands CLIENT PAUSE holds up.
type PauseMode uint8

// The modes.
const (
	PauseWrites PauseMode = iota // writes, messages and all calls of scripts
	PauseAll
)

// pause is a CLIENT PAUSE that is under way.
type pause struct {
	mode  PauseMode
	ended chan struct{}
}

// mayWrite are the commands that PauseWrites holds up.
var mayWrite = []string{"evalsha", "set", "del", "pexpire", "hset", "hdel", "zadd", "zrem", "publish", "spublish", "flushall"}

// Pause does CLIENT PAUSE, until Unpause. A command that is held up also holds up the later ones of
// its connection. Unlike after a freeze, they never run if the client hangs up meanwhile.
func (p *Faulty) Pause(mode PauseMode) { p.Do(func() { p.pause = &pause{mode, make(chan struct{})} }) }

// Unpause does CLIENT UNPAUSE.
func (p *Faulty) Unpause() {
	p.Do(func() {
		close(p.pause.ended)
		p.pause = nil
	})
}

// awaitUnpause waits until no pause holds a command up. It returns false if the client has hung up
// by then.
func (p *Faulty) awaitUnpause(command string, hungUp <-chan struct{}) bool {
	var now *pause
	p.Do(func() { now = p.pause })
	if now == nil || now.mode == PauseWrites && !slices.Contains(mayWrite, strings.ToLower(command)) {
		return true
	}
	select {
	case <-now.ended:
		return true
	case <-hungUp:
		return false
	}
}
