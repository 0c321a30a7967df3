package lease

// newPerNode returns a new T, and an E for each node. For the usual node counts they share one
// allocation of the exact size, because a busy pool spends a fifth of its time on garbage
// collection.
func newPerNode[T, E any](nodes int) (*T, []E) {
	switch nodes {
	case 1:
		both := new(pair[T, [1]E])
		return &both.whole, both.parts[:]
	case 3:
		both := new(pair[T, [3]E])
		return &both.whole, both.parts[:]
	case 5:
		both := new(pair[T, [5]E])
		return &both.whole, both.parts[:]
	}
	return new(T), make([]E, nodes)
}

type pair[T, Array any] struct {
	whole T
	parts Array
}
