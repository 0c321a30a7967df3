package locktest

import (
	"flag"
	"io"
	"log"
	"testing"

	"github.com/redis/go-redis/v9/logging"
)

// Pools and go-redis log to stderr. Thousands of such lines would bury the failure of a test, so only go test -v shows them.
func TestMain(m *testing.M) {
	flag.Parse()
	if !testing.Verbose() {
		log.SetOutput(io.Discard)
		logging.Disable()
	}
	m.Run()
}
