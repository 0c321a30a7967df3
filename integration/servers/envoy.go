package servers

import (
	"bufio"
	"bytes"
	"hash/crc32"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/resp"
	"github.com/redlock/redlock/internal/testkit/relay"
)

// ImitateEnvoy returns the address of a proxy that shards as Envoy 1.37 does. SCRIPT goes to all
// shards, and any other command to that of its first key. The proxy answers TIME by itself, with
// the microseconds since 1970 as the second number. It ends with the test.
func ImitateEnvoy(t testing.TB, shards []*Server) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("servers: %v", err)
	}
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	t.Cleanup(relay.Serve(l, func() (net.Conn, error) {
		near, far := net.Pipe()
		serving.Go(func() { serveAsEnvoy(far, shards) })
		return near, nil
	}, nil))
	return l.Addr().String()
}

// serveAsEnvoy answers one client until a connection ends.
func serveAsEnvoy(client net.Conn, shards []*Server) {
	defer client.Close()
	var upstreams []net.Conn
	for _, s := range shards {
		c, err := relay.To(s.Addr)()
		if err != nil {
			return
		}
		defer c.Close()
		upstreams = append(upstreams, c)
	}
	for commands := bufio.NewReader(client); ; {
		args, err := resp.ReadCommand(commands)
		if err != nil {
			return
		}
		if _, err := client.Write(answerAsEnvoy(args, upstreams)); err != nil {
			return
		}
	}
}

func answerAsEnvoy(args []string, shards []net.Conn) (reply []byte) {
	key := args[min(1, len(args)-1)]
	switch strings.ToLower(args[0]) {
	case "time":
		now := time.Now()
		return resp.AppendCommand(nil, strconv.FormatInt(now.Unix(), 10), strconv.FormatInt(now.UnixMicro(), 10))
	case "script":
		for _, shard := range shards {
			reply = askShard(shard, args)
		}
		return reply
	case "eval", "evalsha":
		key = args[min(3, len(args)-1)]
	}
	return askShard(shards[crc32.ChecksumIEEE([]byte(key))%uint32(len(shards))], args)
}

func askShard(shard net.Conn, args []string) []byte {
	var reply bytes.Buffer
	_, err := shard.Write(resp.AppendCommand(nil, args...))
	if err == nil {
		_, err = resp.Read(bufio.NewReader(io.TeeReader(shard, &reply)))
	}
	if err != nil {
		return []byte("-upstream failure\r\n")
	}
	return reply.Bytes()
}
