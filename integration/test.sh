#!/usr/bin/env bash
# The tests in real time: integration/test.sh [-short]. They take the servers that REDLOCK_TEST_PROVIDER names, or else those that are to be had here.
# With -quick it runs nothing, and lists the packages of this module that belong to make test instead.
#
# Most of these tests wait, for a deadline or a guard, so with -short several packages run side by side. ./runner says which failures get a second try.
set -euo pipefail
cd "$(dirname "$0")"

quick=(./mutants ./runner ./harness/...)
if [ "${1:-}" = -quick ]; then echo "${quick[@]}" && exit; fi

# These always run under the race detector. The others do in the full set, except for the presets and the releases, which start their own clients.
raced=(./suites/locking ./suites/operations ./suites/voting)

# The drills and the first preset have short timeouts. So with -short they begin beside the suites above, which use little CPU, and are
# over before the packages that start many processes begin.
first=(./suites/presets ./suites/drill)
busy=(./suites/command ./releases)

# tested PATTERN... lists the directories of the packages that have tests.
tested() { go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}' "$@" | sed "s|^$PWD|.|"; }
others=$(tested ./... | grep -vxFf <(tested "${quick[@]}" "${raced[@]}" "${first[@]}" "${busy[@]}" ./sim ./model ./bench))

bin=$(mktemp -d)
trap 'rm -rf "$bin"' EXIT
go build -o "$bin/" ./runner
# With an instrumented Lua interpreter, embedded nodes on a busy machine miss the node timeout.
race=(-race -gcflags='github.com/yuin/gopher-lua/...=-race=false')
go test -vet=off "${race[@]}" -c -o "$bin/" "${raced[@]}"
if [ "${1:-}" = -short ]; then race=(-ldflags=-w); fi
go test -vet=off "${race[@]}" -c -o "$bin/" ./suites/drill ./suites/command $others
go test -vet=off -ldflags=-w -c -o "$bin/" ./suites/presets ./releases
modules=(./recipes ./kubernetes)
for module in "${modules[@]}"; do go -C "$module" test -vet=off -c -o "$bin/"; done
# Tests build these programs again. Only the linker is left for them, or compilers would take the processors from their neighbours.
go -C .. build -ldflags=-s -o "$bin/" ./cmd/redlock
go -C ../examples/payments build -ldflags=-s -o "$bin/"
export GORACE="atexit_sleep_ms=0 ${GORACE:-}" # or each process takes a second to exit

# The full set has tests that measure time closely, and several of its packages keep two cores busy by themselves. Embedded nodes and
# proxies work in the tests' own processes: they would take each other's time, and miss their timeouts while a neighbour starts containers.
limits=(-width 1 -timeout 1h)
provider=${REDLOCK_TEST_PROVIDER:-$(! command -v "${REDLOCK_REDIS_SERVER:-redis-server}" >/dev/null || echo processes)}
if [ "${1:-}" = -short ] && [ "$provider" = processes ]; then limits=(-width 4); fi
"$bin/runner" -bin "$bin" "${limits[@]}" "$@" "${first[@]}" "${raced[@]}" "${busy[@]}" $others "${modules[@]}"
