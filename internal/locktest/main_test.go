package locktest

import (
	"context"
	"errors"
	"flag"
	"io"
	"log"
	"net"
	"testing"

	"github.com/redis/go-redis/v9/logging"
)

// Pools and go-redis log to stderr. Thousands of such lines would bury the failure of a test, so
// only go test -v shows them.
func TestMain(m *testing.M) {
	flag.Parse()
	if !testing.Verbose() {
		log.SetOutput(io.Discard)
		logging.Disable()
	}
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("these tests ask no name server")
	}}
	m.Run()
}
