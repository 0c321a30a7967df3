package bench

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// contenderEnv is the environment variable with another process's task, as JSON.
const contenderEnv = "REDLOCK_BENCH_CONTENDER"

// contender is the task of one of several processes that want the same locks.
type contender struct {
	URLs    []string
	Redsync bool // by redsync instead
	// Hold is how many resources it holds until its input ends. With 0 it locks and unlocks one on
	// command.
	Hold int

	Routes []route // instead: it only relays connections
}

// contenderMain is the main function of such a process.
func contenderMain(text string) {
	var c contender
	if err := json.Unmarshal([]byte(text), &c); err != nil {
		panic(err)
	}
	testing.Benchmark(func(b *testing.B) {
		if b.N > 1 {
			return
		}
		switch {
		case len(c.Routes) > 0:
			c.relay(b)
		case c.Hold > 0:
			c.hold(b)
		default:
			c.obey(b)
		}
	})
}

func (c contender) locker(b testing.TB) (*redlock.Pool, locker) {
	if c.Redsync {
		return nil, redsyncLocker(onGoRedis(b, c.URLs, 1), redsync.WithExpiry(shortTTL), redsync.WithFailFast(true))
	}
	return newRedlock(b, c.URLs)
}

func requests(p *redlock.Pool) (n uint64) {
	for _, node := range p.Stats().Nodes {
		n += node.Requests
	}
	return n
}

// hold keeps many resources until its input ends.
func (c contender) hold(b testing.TB) {
	p, _ := c.locker(b)
	var wg sync.WaitGroup
	for w := range 64 {
		wg.Go(func() {
			for i := w; i < c.Hold; i += 64 {
				_, err := p.Lock(context.Background(), fmt.Sprint("held-", i))
				require.NoError(b, err)
			}
		})
	}
	wg.Wait()
	fmt.Println("held")
	_, _ = bufio.NewReader(os.Stdin).ReadString('\n')
}

// obey locks and unlocks one resource at each command, and prints the time.
func (c contender) obey(b testing.TB) {
	_, l := c.locker(b)
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		unlock, err := l.lock(context.Background(), "wanted")
		require.NoError(b, err)
		fmt.Println("locked")
		if !in.Scan() {
			return
		}
		at := time.Now().UnixNano()
		require.NoError(b, unlock())
		fmt.Println(at)
	}
}

// process is a contender, as seen by its benchmark.
type process struct {
	b   testing.TB
	cmd *exec.Cmd
	in  interface{ Write([]byte) (int, error) }
	end func() error // of its input
	out *bufio.Scanner
}

func start(b testing.TB, c contender) *process {
	text, err := json.Marshal(c)
	require.NoError(b, err)
	cmd := exec.Command(os.Args[0], "-test.benchtime=1x")
	cmd.Env = append(os.Environ(), contenderEnv+"="+string(text))
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	require.NoError(b, err)
	out, err := cmd.StdoutPipe()
	require.NoError(b, err)
	require.NoError(b, cmd.Start())
	p := &process{b: b, cmd: cmd, in: in, end: in.Close, out: bufio.NewScanner(out)}
	b.Cleanup(func() {
		_ = in.Close()
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return p
}

// say sends a line, hear reads one.
func (p *process) say() {
	_, err := p.in.Write([]byte("go\n"))
	require.NoError(p.b, err)
}

func (p *process) hear() string {
	for p.out.Scan() {
		if line := p.out.Text(); line != "" && !strings.HasPrefix(line, "redis:") {
			return line
		}
	}
	p.b.Fatal("the other process has ended")
	return ""
}
