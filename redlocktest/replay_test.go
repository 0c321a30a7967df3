package redlocktest

import "testing"

func TestAProxyReplaysRequestsAndDropsTheSecondReplies(t *testing.T) {
	p, n := startProxy(t)
	for hello, null := range map[string]string{"PING": "$-1", "HELLO 3": "_"} {
		n.FlushAll()
		n.Set("s", "a\r\n+b", 0)
		c := dial(t, p.Addr())
		c.send(hello, "ECHO ready")
		for c.line() != "ready" {
		}
		p.ReplayRequests(2)
		c.send("INCR n")
		c.expect(":1")
		c.send("INCR n", "GET s", "GET none", "RPUSH l x", "LRANGE l 0 -1")
		c.expect(":3", "$5", "a", "+b", null, ":1", "*1", "$1", "x")
		c.send("INCR n")
		c.expect(":5")
		p.ReplayRequests(1)
		p.ReplayRequests(0)
		c.send("INCR n", "LRANGE l 0 -1")
		c.expect(":6", "*2", "$1", "x", "$1", "x")
	}
}
