//go:build linux

package network

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// dropped is the counter of lost packets. Each library also has one, for its dials.
const dropped = "dropped"

// ruleset drops packets as they arrive: on their way out, the sender would get an error. Like a
// NAT, it passes only the TCP connections whose SYN it remembers. A repeated SYN is no new dial.
const ruleset = `table ip network {
	counter dropped {}
	counter redlock {}
	counter redsync {}
	set known { type ipv4_addr . inet_service; flags dynamic; size 65535; }
	chain lose { counter name dropped drop; }
	chain fault {}
	chain dial {
		ip daddr 127.%[2]d.0.0/16 counter name redlock
		ip daddr 127.%[3]d.0.0/16 counter name redsync
		add @known { ip daddr . tcp sport }
	}
	chain input {
		type filter hook input priority 0
		ip daddr %[1]s tcp flags == syn ip daddr . tcp sport != @known jump dial
		ip daddr %[1]s ip daddr . tcp sport != @known goto lose
		ip saddr %[1]s ip saddr . tcp dport != @known goto lose
		jump fault
	}
}
`

// firewall is the nftables of this process's namespace. Only the test's goroutine may use it.
type firewall struct{ t testing.TB }

func startFirewall(t testing.TB) firewall {
	f := firewall{t}
	f.apply(fmt.Sprintf(ruleset, faultyNets, firstNet, firstNet+1))
	return f
}

// drop loses the packets that match an expression of nftables, in both directions, until heal. In
// the expression, PEER stands for the address of the server.
func (f firewall) drop(match string) {
	var rules string
	for _, peer := range []string{"ip daddr", "ip saddr"} {
		rules += fmt.Sprintf("add rule ip network fault %s %s %s goto lose\n",
			peer, faultyNets, strings.ReplaceAll(match, "PEER", peer))
	}
	f.apply(rules)
}

func (f firewall) heal() { f.apply("flush chain ip network fault\n") }

// forget silences all open connections for good. New ones work.
func (f firewall) forget() { f.apply("flush set ip network known\n") }

// dials returns how many connections each library has begun.
func (f firewall) dials() (n [2]int) {
	for lib, name := range libraries {
		n[lib] = f.count(string(name))
	}
	return n
}

// dialsByAddress returns how many connections were begun to each address since the last forget.
func (f firewall) dialsByAddress() map[string]int {
	dials := map[string]int{}
	known := command(f.t, "", "nft", "list", "set", "ip", "network", "known")
	for _, word := range strings.Fields(known) {
		if strings.HasPrefix(word, "127.") {
			dials[word]++
		}
	}
	return dials
}

func (f firewall) count(counter string) (packets int) {
	out := command(f.t, "", "nft", "list", "counter", "ip", "network", counter)
	_, value, _ := strings.Cut(out, "packets")
	_, err := fmt.Sscan(value, &packets)
	require.NoError(f.t, err, out)
	return packets
}

func (f firewall) apply(script string) { command(f.t, script, "nft", "-f", "-") }
