// Package bench compares redlock with redsync, on go-redis and on rueidis, with bsm/redislock, and
// with etcd's mutex. Machines are noisy, so the variants take turns in short rounds on the same
// servers, and the results are ratios within one run. They are printed as Markdown tables.
//
// `make bench-fleet` runs the benchmarks of many pools, and `make bench` all others. Their figures
// are in docs/performance.md and docs/internals/benchmarks.md. A row of a table is a sub-benchmark:
//
//	go test -run '^$' -benchtime 1x -bench 'OpenLoop/^2ms,plain' ./bench
//
// With -v, the pools' warnings are shown. The environment can change a run:
//
//	REDLOCK_BENCH_ONLY    a regular expression for the variants; one alone gives a clean -cpuprofile
//	REDLOCK_BENCH_ROUNDS  the number of rounds in a comparison; more of them steady a p99
//	REDLOCK_BENCH_PLOT    the path to which BenchmarkSweep writes its plot, as SVG
package bench
