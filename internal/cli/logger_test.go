package cli

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestADetachedLoggerNeverBlocksAndKeepsTheLastLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, out := io.Pipe()
		log := newLogger(out)
		log.Detach()
		log.Printf("first")
		synctest.Wait()
		var lines []string
		for i := range 2 * maxQueuedLines {
			log.Printf("%d", i)
			lines = append(lines, fmt.Sprintf("redlock: %d\n", i))
		}
		began := time.Now()
		log.Flush(time.Second)
		require.Equal(t, time.Second, time.Since(began))

		go func() { log.Flush(time.Hour); _ = out.Close() }()
		text, err := io.ReadAll(in)
		require.NoError(t, err)
		require.Equal(t, "redlock: first\n"+strings.Join(lines[maxQueuedLines:], ""), string(text))
		require.Equal(t, time.Second, time.Since(began))
	})
}
