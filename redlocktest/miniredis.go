package redlocktest

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"strconv"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/redlock/redlock/internal/protocol"
)

// InitMiniredis lets a miniredis grant locks at once, to pools with any key prefix and with a plain
// or a cluster client. The code under test needs no other options than in production. There is no
// restart guard: after FlushAll, too, locks are granted at once.
//
// It makes keys expire in real time (ClockTTL), because waiting calls rely on that, and it sets the
// server's pre-hook. Start, SetError and Restart remove the hook: call InitMiniredis again after
// them. For tests of faults, use [Start].
//
//   - Since keys expire in real time, compare the result of miniredis's TTL with a tolerance.
//   - FastForward expires keys, but a holder learns of that only at its next renewal, Extend or
//     Unlock.
//   - After FlushAll, a lock that is still held can be granted a second time.
//   - Avoid SetTime, because pools distrust a clock that stands still or jumps.
//   - A pool with several cluster votes warns that its slots share a master. Ignore that warning.
//
// Under testing/synctest, keys expire in virtual time. Pass a server from miniredis.NewMiniRedis,
// do not start it, and call its Dial in the client's Dialer. A server that listens on a port
// stops virtual time, and causes a warning. Give each client an IP address and a port
// of its own as Addr: go-redis looks up a name, even its default, and that can crash a bubble.
// Close the pool before the server, which each Dial would start again.
//
// It panics in a 32-bit program, where miniredis can grant no lock.
func InitMiniredis(m *miniredis.Miniredis) {
	if strconv.IntSize < 64 {
		panic(errNeeds64Bits)
	}
	if m.Server() == nil {
		if err := startInMemory(m); err != nil {
			panic("redlocktest: " + err.Error())
		}
	}
	if m.Addr() != "" && inBubble() {
		warnOfSockets("use miniredis.NewMiniRedis without starting it, and a client that has its Dial as Dialer " +
			`and "127.0.0.1:1" as Addr`)
	}

	// The run is the address, so that it stays the same when InitMiniredis is repeated.
	// Servers without a listener have none, and must still differ.
	process := protocol.SHA1Hex(cmp.Or(m.Addr(), fmt.Sprintf("%p", m)))
	info := "redis_version:" + redisVersion + "\r\nrun_id:" + process + "\r\nmaxmemory:0\r\nrole:master\r\nconnected_slaves:0\r\nmaster_replid2:" + noID + "\r\n"
	cleared := protocol.Cleared(protocol.NewRun(process, noID))

	m.ClockTTL(true)
	srv := m.Server()
	addShardChannels(srv)
	srv.SetPreHook(func(c *server.Peer, cmd string, args ...string) bool {
		switch {
		case cmd == "INFO" && len(args) == 0:
			c.WriteBulk(info)
			return true
		case readsMarker(cmd, args):
			dispatchUnseen(srv, c, "HSETNX", args[0], protocol.MarkerField, string(cleared))
		}
		return false
	})
}

// startInMemory starts m without a listener, as its first Dial does.
func startInMemory(m *miniredis.Miniredis) error {
	conn, err := m.Dial()
	if err != nil {
		return err
	}
	return conn.Close()
}

// dispatchUnseen runs a command in the name of a connection, and drops the reply.
func dispatchUnseen(srv *server.Server, c *server.Peer, args ...string) {
	shadow := server.NewPeer(bufio.NewWriter(io.Discard))
	shadow.Ctx = c.Ctx
	srv.Dispatch(shadow, args)
}

// addShardChannels lets the channels of a cluster be ordinary ones. A server that has the commands
// keeps them.
func addShardChannels(srv *server.Server) {
	for _, plain := range []string{"PUBLISH", "SUBSCRIBE"} {
		_ = srv.Register("S"+plain, func(c *server.Peer, _ string, args []string) { srv.Dispatch(c, append([]string{plain}, args...)) })
	}
}
