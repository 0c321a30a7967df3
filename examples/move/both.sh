#!/bin/sh
# Version 2 of a move, for users of redlock run: runs a command under KEY in two keyspaces, with a REDLOCK_FENCE that is valid in both.
#
#   FROM='--nodes-file old.txt' TO='--nodes-file new.txt --prefix lock2:' FLAGS='-n' both.sh KEY -- COMMAND...
#
# FROM and TO have each keyspace's nodes and settings. FLAGS has other flags of run, for both locks. All three are split at blanks.
# A keyspace without --nodes or --nodes-file uses REDLOCK_NODES.
#
# With --min-hold, the old keyspace keeps its hold even if the new one refuses the lock. The job has not run then: free the hold with
# redlock release.
# shellcheck disable=SC2086
set -euf

fail() {
	echo "both.sh: $*" >&2
	exit 125
}

# pass returns once a keyspace, given by its flags, has issued a fence above $fence from the counter of $key. Resources share counters by
# FNV-1a modulo 1024, which 256 more zeros do not change.
pass() {
	for _ in $(seq 100); do
		got=$(redlock run "$@" --shared --wait 15s "$key$(printf %0256d 0)" -- printenv REDLOCK_FENCE)
		[ "$got" -le "$fence" ] || return 0
		[ $((fence - got)) -le 5000000 ] || break
		sleep 0.1
	done
	fail "the keyspaces' fences are $(((fence - got) / 1000)) ms apart: synchronise the clocks of their servers"
}

usage='usage: FROM=flags TO=flags [FLAGS=flags] both.sh KEY -- COMMAND...'
[ $# -ge 3 ] && [ -n "${FROM:-}" ] && [ -n "${TO:-}" ] || fail "$usage"
case $1 in
--in-old)
	shift
	export REDLOCK_NODES="$BOTH_NODES"
	exec redlock run $TO ${FLAGS:-} "$1" -- sh "$0" --in-both "$REDLOCK_FENCE" "$@"
	;;
--in-both)
	fence=$2 key=$3 behind=$TO
	shift 4
	if [ "$REDLOCK_FENCE" -gt "$fence" ]; then fence=$REDLOCK_FENCE behind=$FROM; fi
	export REDLOCK_NODES="$BOTH_NODES"
	pass $behind
	unset REDLOCK_NODES BOTH_NODES
	export REDLOCK_FENCE="$fence"
	exec "$@"
	;;
*)
	# Refuse mistakes before the first lock, whose --min-hold would stay.
	[ "$2" = -- ] || fail "$usage"
	command -v "$3" >/dev/null || fail "$3: command not found"
	export BOTH_NODES="${REDLOCK_NODES:-}" # redlock run hides REDLOCK_NODES from its command
	exec redlock run $FROM ${FLAGS:-} "$1" -- sh "$0" --in-old "$@"
	;;
esac
