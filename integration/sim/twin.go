package sim

import (
	"hash/fnv"
	"strconv"
)

// twin returns another name with the same fence counter.
func twin(name string) string {
	for i := 0; ; i++ {
		if other := "t" + strconv.Itoa(i); stripe(other) == stripe(name) {
			return other
		}
	}
}

// stripe returns the number of a name's fence counter. All clients must agree on it.
func stripe(name string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(name))
	return h.Sum32() % 1024
}
