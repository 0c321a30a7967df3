package servers

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

// Ports come from below the range that kernels give to outgoing connections (from 32768 on Linux,
// from 49152 elsewhere). A listener on port 0 gets a port within that range. While its server is
// down, any client's connection could take such a port, and the server could not come back at its
// address.
const (
	lowestPort = 20000
	portCount  = 12000
)

// errPortTaken says that somebody else took the port that we had found free.
var errPortTaken = errors.New("the port is taken")

// claims holds a UDP socket for each TCP port of this process's servers, dead ones included. The
// tests of other processes cannot bind it, and so leave the port alone: or else the clients of a
// server that was killed would reach one of theirs.
var claims sync.Map

// ReservePort reserves a loopback port until the test ends, for a server that the test starts
// itself.
func ReservePort(t testing.TB) int {
	t.Helper()
	port, err := freePort()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { releasePort(port) })
	return port
}

// freePort reserves a port on which nobody listens. Another program may still take it before the
// server does. The server then does not start, and its provider asks for another port.
func freePort() (int, error) {
	for range 1000 {
		if port := lowestPort + rand.IntN(portCount); claimPort(port) == nil {
			return port, nil
		}
	}
	return 0, errors.New("there is no free port between 20000 and 32000")
}

// claimPort reserves a port until releasePort, or the end of the process.
func claimPort(port int) error {
	claim, err := net.ListenPacket("udp", loopback(port))
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", loopback(port))
	if err != nil {
		return errors.Join(err, claim.Close())
	}
	_ = l.Close()
	claims.Store(port, claim)
	return nil
}

// untilPortFree repeats start while that finds the port taken.
func untilPortFree(ctx context.Context, start func(ctx context.Context) error) error {
	var err error
	return errors.Join(await(ctx, nil, func(ctx context.Context) error {
		if err = start(ctx); errors.Is(err, errPortTaken) {
			return err
		}
		return nil
	}), err)
}

func releasePort(port int) {
	if claim, ok := claims.LoadAndDelete(port); ok {
		_ = claim.(net.PacketConn).Close()
	}
}
