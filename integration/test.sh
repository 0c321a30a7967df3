#!/usr/bin/env bash
# The tests on real servers, in real time: integration/test.sh [processes|containers|embedded]...
# Without arguments each test takes the servers that are to be had here. With CI=true processes and containers are required.
#
# Most tests wait, for a deadline or a guard, so several processes share them. Within a process, a test has its servers and all goroutines to
# itself. ./runner says which failures get a second try.
set -euo pipefail
cd "$(dirname "$0")"
if [ $# -eq 0 ] && [ "${CI:-}" = true ]; then set -- processes containers; fi
if [ $# -eq 0 ]; then set -- "${REDLOCK_TEST_PROVIDER:-any}"; fi

bin=$(mktemp -d)
trap 'rm -rf "$bin"' EXIT
go build -o "$bin/" ./runner
# With an instrumented Lua interpreter, embedded nodes on a busy machine miss the node timeout.
race=(-race -gcflags='github.com/yuin/gopher-lua/...=-race=false')
go test -vet=off "${race[@]}" -c -o "$bin/" . ./fenced ./nemesis ./servers ./soak
(cd .. && go test -vet=off "${race[@]}" -c -o "$bin/" ./internal/cli/... ./redlocktest) # they take real time, too
go test -vet=off -c -o "$bin/" ./failover ./releases ./acceptance ./deploy ./move ./cluster # failovers are timed
export GORACE="atexit_sleep_ms=0 ${GORACE:-}"                                               # or each process takes a second to exit

# Embedded nodes work in the tests' own processes: side by side they would take each other's time.
at_once=3
case "$*" in any | *embedded*) at_once=1 ;; esac

{
	# 1. Side by side, the longest first. Containers have the same Redis as processes, so what Redis alone decides is tested once.
	echo "stage $at_once"
	for provider; do
		for package in ./soak ./nemesis ./servers ./fenced; do echo "$provider $package ."; done
		elsewhere=Clock
		if [ "$provider" = containers ] && [ $# -gt 1 ]; then
			elsewhere+='|^TestScript[A-Z]|Transcripts|Right|Rule|Fence|Read|Waiting|TLS|Check|Memory|Revoked|Operator'
			elsewhere+='|ServerErrors|NoReply|AnyClients'
		fi
		"$bin/integration.test" -test.list ^Test | grep -vE "$elsewhere" | xargs -n 10 | sed -E "s/ /|/g; s/.*/$provider . ^(&)\$/"
	done

	# 2. Drills and tests of clocks need a machine that is less busy.
	echo "stage 2"
	echo "$1 ./cluster ."
	for package in cli/drill cli/run cli/admin cli; do echo "any ../internal/$package ."; done
	for provider; do echo "$provider . Clock"; done
	# The checks of random histories only compute: make test runs them, without the race detector.
	"$bin/redlocktest.test" -test.list . | grep -vE '^Benchmark|^TestRandom|Porcupine' | paste -sd'|' | sed 's,.*,any ../redlocktest ^(&)$,'
	for package in ./acceptance ./deploy ./move; do echo "$1 $package ."; done

	# 3. One at a time: failovers run dozens of servers, and the tests beside earlier releases compile these.
	echo "stage 1"
	for provider; do echo "$provider ./failover ."; done
	echo "$1 ./releases ."
} >"$bin/plan"
"$bin/runner" -bin "$bin" <"$bin/plan"
