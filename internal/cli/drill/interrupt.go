package drill

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/redlock/redlock/internal/cli"
)

// errInterrupted is why an interrupted scenario was not finished.
var errInterrupted = errors.New("the drill was interrupted")

// interruptible returns a context that ends instead of the process, so that the drill can start the
// servers that it has stopped. A signal ends it, and so does the end of a pipe that out writes to:
// Ctrl-C also reaches the tee of "redlock drill | tee log".
func interruptible(stdout io.Writer) (ctx context.Context, out io.Writer, stop func()) {
	// Unlike an ignored SIGPIPE, a handled one is not passed on to the user's commands. A broken
	// socket raises it, too, so only the error of a write tells. The handler stays until the
	// process ends, for the last message may go to the same pipe.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	ctx, stopUsual := cli.Interruptible()
	ctx, stopFatal := signal.NotifyContext(ctx, syscall.SIGQUIT, syscall.SIGABRT)
	ctx, interrupt := context.WithCancel(ctx)
	if out = stdout; cli.TerminalOf(stdout) == nil {
		out = watchedPipe{stdout, interrupt}
	}
	return ctx, out, func() { interrupt(); stopFatal(); stopUsual() }
}

// watchedPipe calls broken if nobody reads from it any more.
type watchedPipe struct {
	w      io.Writer
	broken func()
}

func (p watchedPipe) Write(text []byte) (int, error) {
	n, err := p.w.Write(text)
	if errors.Is(err, syscall.EPIPE) {
		p.broken()
	}
	return n, err
}
