#!/usr/bin/env bash
# Records what INFO says in each role of a server, for server_test.go. It uses three ports of 127.0.0.1, from PORT on:
#
#   ./capture.sh "$(../../../../integration/fetch.sh trixie valkey-server)" 7000
set -euo pipefail
cd "$(dirname "$0")"
server=$1 a=$2 b=$(($2 + 1)) c=$(($2 + 2))
out=$("$server" --version | sed -E 's/^(\w+) server v=([^ ]*).*/\L\1-\2.txt/')
work=$(mktemp -d)
stop() { jobs -p | xargs -r kill -KILL && wait; } 2>/dev/null
trap 'stop; rm -rf "$work"' EXIT

on() { redis-cli -p "$@"; }

# await PORT PATTERN waits until INFO matches.
await() {
	for _ in $(seq 200); do
		if grep -qE "$2" <<<"$(on "$1" info 2>&1)"; then return; fi
		sleep 0.1
	done
	echo "port $1 never showed $2" >&2
	exit 1
}

# start PORT ARGUMENT...
start() {
	local dir
	dir=$(mktemp -d -p "$work")
	printf 'port %s\nbind 127.0.0.1\ndir %s\n' "$1" "$dir" >"$dir/conf"
	"$server" "$dir/conf" "${@:2}" >/dev/null &
	await "$1" "^process_id:$!"
}

# record ROLE PORT leaves out statistics, and what describes this machine.
record() {
	echo "== $1"
	on "$2" info | tr -d '\r' | awk '/^# / { keep = /Server|Replication|Cluster|Sentinel/ } keep || /^(# Memory|used_memory:|maxmemory)/' |
		grep -vE '^(os|executable|config_file|monotonic_clock):'
}

{
	start "$a" --repl-diskless-sync yes --repl-diskless-sync-delay 3
	record alone "$a"
	start "$b" --replicaof 127.0.0.1 "$a"
	await "$a" wait_bgsave
	record copying "$a"
	start "$c" --replicaof 127.0.0.1 "$a"
	on "$a" publish c x >/dev/null
	await "$a" '^slave0.*online,offset=[1-9]'
	await "$a" '^slave1.*online,offset=[1-9]'
	record unbounded "$a"
	on "$a" config set min-replicas-to-write 1 >/dev/null
	record master "$a"
	record replica "$b"
	on "$b" replicaof no one >/dev/null
	record promoted "$b"
	kill -STOP $!
	await "$a" '^slave0.*lag=[4-9]'
	record silent "$a"
	stop
	start "$a" --sentinel
	record sentinel "$a"
	start "$b" --cluster-enabled yes
	record cluster "$b"
} >"$out"
