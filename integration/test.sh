#!/usr/bin/env bash
# The tests in real time: integration/test.sh [-short] [DIR[:PATTERN]...]. They take the servers that REDLOCK_TEST_PROVIDER names, or else those
# that are to be had here. Without a DIR it runs every package that has no make target of its own.
#
# Most of these tests wait, for a deadline or a guard, so with -short several packages run side by side. ./runner says which failures get a second try.
set -euo pipefail
cd "$(dirname "$0")"

elsewhere=(./bench ./dist ./doccheck ./model ./mutants ./releases ./sim ./telemetry/sdktest ../examples/move ../examples/shop)
# The drills have short timeouts. So with -short they begin beside suites that use little CPU, and are nearly over when those begin that start many processes.
first=(./suites/presets ./suites/drill ./suites/locking ./suites/operations ./suites/voting ./suites/command)

# tested lists the directories of the packages that have tests.
tested() {
	for module in . ../examples ./kubernetes; do
		go -C "$module" list -f '{{if or .TestGoFiles .XTestGoFiles}}'"$module"'{{slice .Dir (len .Module.Dir)}}{{end}}' ./... || return
	done
}
all() { echo "${first[@]}" && tested | grep -vxFf <(printf '%s\n' "${elsewhere[@]}" "${first[@]}"); }

short=
if [ "${1:-}" = -short ]; then short=$1 && shift; fi
if [ $# -eq 0 ]; then
	dirs=$(all) # unlike an argument, an assignment fails if a module cannot be listed
	set -- $dirs
fi

# 1. Build. Only the full set has the race detector, and not for the presets and the releases, which start their own clients.
bin=$(mktemp -d)
trap 'rm -rf "$bin"' EXIT
raced=() plain=()
for dir in "${@%%:*}"; do
	if [[ -e $dir/go.mod || $dir = ../examples/* ]]; then
		go -C "$dir" test -vet=off -ldflags=-w -c -o "$bin/"
	elif [[ -n $short || $dir = */presets || $dir = */releases ]]; then
		plain+=("$dir")
	else
		raced+=("$dir")
	fi
done
go build -o "$bin/" ./runner
[ ${#plain[@]} -eq 0 ] || go test -vet=off -ldflags=-w -c -o "$bin/" "${plain[@]}"
# With an instrumented Lua interpreter, redlocktest's nodes miss the node timeout on a busy machine. Go's size-specialised allocator
# does not tell the detector when an uninstrumented package reuses memory, which gives false reports.
[ ${#raced[@]} -eq 0 ] ||
	GOEXPERIMENT=nosizespecializedmalloc go test -vet=off -race -gcflags='github.com/yuin/gopher-lua/...=-race=false' -c -o "$bin/" "${raced[@]}"
# Tests build these programs again. Only the linker is left for them, or compilers would take the processors from their neighbours.
go -C .. build -ldflags=-s -o "$bin/" ./cmd/redlock
go -C ../examples/payments build -ldflags=-s -o "$bin/"
export GORACE="atexit_sleep_ms=0 ${GORACE:-}" # or each process takes a second to exit

# 2. Run. The full set has tests that measure time closely, and several of its packages keep two cores busy by themselves. Embedded nodes and
# proxies work in the tests' own processes: they would miss their timeouts while a neighbour starts containers.
limits=(-width 1 -timeout 1h)
provider=${REDLOCK_TEST_PROVIDER:-$(! command -v "${REDLOCK_REDIS_SERVER:-redis-server}" >/dev/null || echo processes)}
# The releases keep the long limit: with an empty build cache, compiling them all can take ten minutes.
if [ -n "$short" ] && [ "$provider" = processes ] && [ "$*" != ./releases ]; then limits=(-width 4); fi
"$bin/runner" -bin "$bin" "${limits[@]}" $short "$@"
