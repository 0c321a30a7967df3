#!/usr/bin/env bash
# The tests on real servers, in real time: integration/test.sh [processes|containers|embedded]...
# Without arguments each test takes the servers that are to be had here. With CI=true processes and containers are required.
# Containers have the same Redis as processes, and take longer. So beside those they run only the tests that stop, freeze or restart them.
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
go test -vet=off -c -o "$bin/" ./failover ./releases ./acceptance ./deploy ./move ./cluster ./databases ./fencesqltest ./docexamples ./payments # failovers are timed
export GORACE="atexit_sleep_ms=0 ${GORACE:-}"                                               # or each process takes a second to exit

# Embedded nodes work in the tests' own processes: side by side they would take each other's time.
at_once=3
case "$*" in any | *embedded*) at_once=1 ;; esac

# runs_all PROVIDER PROVIDERS...
runs_all() { [ "$1" != containers ] || [ $# -eq 2 ]; }

{
	# 1. Side by side, the longest first.
	echo "stage $at_once"
	for provider in $(printf '%s\n' "$@" | sort); do # containers come first
		packages="./soak ./nemesis ./servers ./fenced" tests=^Test
		if ! runs_all "$provider" "$@"; then packages=./servers tests='^Test.*(Restart|Forg[eo]t|Hung|Dead|Frozen|ComeBack)'; fi
		for package in $packages; do echo "$provider $package ."; done
		"$bin/integration.test" -test.list "$tests" | grep -v Clock | xargs -n 10 | sed -E "s/ /|/g; s/.*/$provider . ^(&)\$/"
	done

	# 2. Drills and tests of clocks need a machine that is less busy.
	echo "stage 2"
	echo "$1 ./cluster ."
	for package in cli/drill cli/run cli/admin cli; do echo "any ../internal/$package ."; done
	for provider; do if runs_all "$provider" "$@"; then echo "$provider . Clock"; fi; done
	# The checks of random histories only compute: make test runs them, without the race detector.
	"$bin/redlocktest.test" -test.list . | grep -vE '^Benchmark|^TestRandom|Porcupine' | paste -sd'|' | sed 's,.*,any ../redlocktest ^(&)$,'
	for package in ./acceptance ./deploy ./move ./databases ./fencesqltest ./docexamples; do echo "$1 $package ."; done

	# 3. One at a time: failovers and payments run dozens of processes, and the tests beside earlier releases compile these.
	echo "stage 1"
	for provider; do if runs_all "$provider" "$@"; then echo "$provider ./failover ."; fi; done
	echo "$1 ./payments ."
	echo "$1 ./releases ."
} >"$bin/plan"
"$bin/runner" -bin "$bin" <"$bin/plan"
