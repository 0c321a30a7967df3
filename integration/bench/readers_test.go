package bench

import (
	"fmt"
	"testing"
	"time"
)

// BenchmarkReaders compares 64 readers of one resource with 64 exclusive callers of a resource each, in one process and in four.
func BenchmarkReaders(b *testing.B) {
	const rounds = 3
	set := startNodes(b)
	for _, processes := range []int{1, 4} {
		var perSecond [2]float64
		for range rounds {
			for i, reads := range []bool{false, true} {
				var all []*process
				begin := time.Now().Add(time.Second)
				for range processes {
					all = append(all, start(b, contender{URLs: set.URLs(), Reads: reads, Apart: !reads, Callers: 64 / processes, For: time.Second, Begin: begin}))
				}
				for _, p := range all {
					out := p.result()
					perSecond[i] += float64(out.sum()) / out.Took.Seconds() / rounds
				}
			}
		}
		fmt.Printf("\n64 callers in %d processes: %.0f exclusive locks/s, %.0f read locks/s\n", processes, perSecond[0], perSecond[1])
		b.ReportMetric(perSecond[1]/perSecond[0], fmt.Sprintf("x_exclusive_%d", processes))
	}
}

// BenchmarkReadersAndAWriter measures six processes that read in loops, and one that writes.
func BenchmarkReadersAndAWriter(b *testing.B) {
	set := startNodes(b)
	begin := time.Now().Add(2 * time.Second)
	var all []*process
	for i := range 7 {
		all = append(all, start(b, contender{URLs: set.URLs(), Reads: i > 0, Callers: 1, For: 10 * time.Second, Begin: begin}))
	}
	var locks []int
	var longest time.Duration
	for _, p := range all {
		out := p.result()
		locks, longest = append(locks, out.sum()), max(longest, out.Longest)
	}
	fmt.Printf("\nlocks of the writer and of six readers: %v; longest wait %v\n", locks, longest)
	b.ReportMetric(jain(locks), "Jain")
	b.ReportMetric(longest.Seconds()*1000, "ms_longest_wait")
}
