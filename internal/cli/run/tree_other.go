//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly || windows)

package run

import "os"

// tree is only the command: on this system redlock cannot find what the command has started.
type tree struct{ command *os.Process }

func startTree(c command) (*tree, error) {
	p, err := os.StartProcess(c.path, c.args, &os.ProcAttr{Env: c.env, Files: stdio()})
	return &tree{command: p}, err
}

func (t *tree) kill() error   { return t.command.Kill() }
func (t *tree) noteStop()     {}
func (t *tree) finish(status) {}
