package run

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// candidates returns PIDs among which are p's descendants. A job is searched every second, so the
// cost must follow the job's size and not the machine's. Only a kernel without CONFIG_PROC_CHILDREN
// gives all its PIDs.
func (p process) candidates() []int {
	if _, err := os.Stat(childrenFile(p.pid, p.pid)); err != nil {
		return numberedEntries("/proc")
	}
	return descendants(p.pid, readChildren)
}

// maxReadings bounds how often a search reads one process's children: it may fork without a pause.
const maxReadings = 5

// descendants walks a tree that changes meanwhile. A process that ends leaves its children to an
// ancestor, which the walk has read before, and a reading can skip a child while another is being
// collected. So after its descendants, each process is read again until two readings agree.
func descendants(root int, childrenOf func(pid int) []int) (found []int) {
	seen := map[int]bool{root: true}
	var visit func(pid int)
	visit = func(pid int) {
		var previous []int
		if pid == root {
			previous = []int{0} // root adopts orphans, so even an empty reading has to be repeated
		}
		for range maxReadings {
			children := childrenOf(pid)
			if slices.Equal(children, previous) {
				return
			}
			for _, child := range children {
				if !seen[child] {
					found, seen[child] = append(found, child), true
					visit(child)
				}
			}
			previous = children
		}
	}
	visit(root)
	return found
}

// readChildren returns the children of all threads.
func readChildren(pid int) (children []int) {
	for _, thread := range threadsOf(pid) {
		for field := range strings.FieldsSeq(readProc(childrenFile(pid, thread))) {
			if child, err := strconv.Atoi(field); err == nil {
				children = append(children, child)
			}
		}
	}
	return children
}

// threadsOf lists a directory only for a process with several threads. That directory has two
// links, and another for each thread.
func threadsOf(pid int) []int {
	dir, info := fmt.Sprintf("/proc/%d/task", pid), unix.Stat_t{}
	if unix.Stat(dir, &info) == nil && info.Nlink == 3 {
		return []int{pid}
	}
	return numberedEntries(dir)
}

// readProc returns as much of a file as it can read. os.ReadFile would need twice the system calls.
func readProc(path string) string {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	var text strings.Builder
	var page [4096]byte
	for {
		n, _ := unix.Read(fd, page[:])
		if n <= 0 {
			return text.String()
		}
		text.Write(page[:n])
	}
}

func childrenFile(pid, thread int) string {
	return fmt.Sprintf("/proc/%d/task/%d/children", pid, thread)
}

func numberedEntries(dir string) (numbers []int) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if n, err := strconv.Atoi(entry.Name()); err == nil {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// procStat is a part of /proc/PID/stat.
type procStat struct {
	process
	parent, session int
	zombie          bool // all its threads have exited
	stopped         bool // by a signal
	sleeping        bool
	onlyForked      bool // it has not called exec, like a subshell
	program         string
	ignored, caught uint64 // signal n has bit n-1
}

func (p procStat) isSu() bool { return isSu(p.program) }

// children returns those that run, in the order of their start.
func (p process) children() (found []procStat) {
	for _, pid := range readChildren(p.pid) {
		if child, ok := readStat(pid); ok && !child.zombie {
			found = append(found, child)
		}
	}
	return found
}

func (p process) runs() bool {
	now, _ := readStat(p.pid)
	return now.process == p && !now.zombie
}

const pfForkNoExec = 0x40

func readStat(pid int) (procStat, bool) {
	// The fields are counted from behind the name, which may have any character.
	const state, ppid, session, flags, threads, starttime, sigignore, sigcatch = 0, 1, 3, 6, 17, 19, 30, 31
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	nameEnd := bytes.LastIndexByte(text, ')')
	fields := strings.Fields(string(text[nameEnd+1:]))
	// A process without threads is being collected.
	if err != nil || len(fields) <= sigcatch || fields[threads] == "0" {
		return procStat{}, false
	}
	stat := procStat{process: process{pid: pid}, zombie: fields[state] == "Z" && fields[threads] == "1"}
	stat.stopped, stat.sleeping = fields[state] == "T", fields[state] == "S"
	stat.program = string(text[bytes.IndexByte(text, '(')+1 : nameEnd])
	stat.parent, _ = strconv.Atoi(fields[ppid])
	stat.session, _ = strconv.Atoi(fields[session])
	flagBits, _ := strconv.ParseUint(fields[flags], 10, 64)
	stat.onlyForked = flagBits&pfForkNoExec != 0
	stat.started, _ = strconv.ParseUint(fields[starttime], 10, 64)
	stat.ignored, _ = strconv.ParseUint(fields[sigignore], 10, 64)
	stat.caught, _ = strconv.ParseUint(fields[sigcatch], 10, 64)
	return stat, true
}
