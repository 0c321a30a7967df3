package permit

import (
	"strconv"
	"strings"

	"github.com/redlock/redlock/internal/protocol"
)

// One request names all permits of a semaphore, so these limits keep it at the size of the largest
// MultiLock.
const (
	Most        = protocol.MaxPermits // permits of a semaphore
	LongestName = 256                 // bytes of its name
)

const stem = protocol.Reserved + protocol.PermitPart

// Name returns the resource whose lock is permit i of a semaphore. This is a stored format. Permit
// 0 is the ordinary lock of that name, so a client without permits counts as one with a limit of 1.
func Name(semaphore string, i int) string {
	if i == 0 {
		return semaphore
	}
	return stem + strconv.Itoa(10000 + i)[1:] + ":" + semaphore // four digits, for Pattern
}

// Parse is the inverse of Name.
func Parse(resource string) (semaphore string, i int) {
	rest, ok := strings.CutPrefix(resource, stem)
	if !ok {
		return resource, 0
	}
	number, semaphore, _ := strings.Cut(rest, ":")
	if i, _ = strconv.Atoi(number); i < 1 || i >= Most || Name(semaphore, i) != resource {
		return resource, 0
	}
	return semaphore, i
}

// Pattern returns the SCAN pattern for the permits from 1 on, of the semaphores that match a
// pattern.
func Pattern(semaphores string) string { return stem + "????:" + semaphores }
