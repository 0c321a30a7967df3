//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly)

package run

import "os"

// terminal does nothing on this system.
type terminal struct{}

func openTerminal() *terminal { return nil }

func (t *terminal) attach(*child)                                    {}
func (t *terminal) give(*child) bool                                 { return false }
func (t *terminal) takeBack(*child)                                  {}
func (t *terminal) onStop(*child, os.Signal) (suspend, proceed bool) { return false, false }
func (t *terminal) suspend(*child)                                   {}
