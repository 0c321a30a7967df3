package node

// fifo is a queue that uses its memory again.
type fifo[T any] struct {
	list []T
	head int // list[head:] waits
}

func (q *fifo[T]) len() int { return len(q.list) - q.head }

// all returns what waits, the oldest first. It is valid until the queue changes.
func (q *fifo[T]) all() []T { return q.list[q.head:] }

// front returns the oldest element; the zero value if there is none.
func (q *fifo[T]) front() (oldest T) {
	if q.len() > 0 {
		oldest = q.list[q.head]
	}
	return oldest
}

func (q *fifo[T]) push(v T) {
	if q.head > q.len()/2 && len(q.list) == cap(q.list) {
		k := copy(q.list, q.all())
		clear(q.list[k:])
		q.list, q.head = q.list[:k], 0
	}
	q.list = append(q.list, v)
}

func (q *fifo[T]) pop() T {
	v := q.list[q.head]
	clear(q.list[q.head:][:1])
	q.head++
	if q.head == len(q.list) {
		q.list, q.head = q.list[:0], 0
	}
	return v
}

// flush empties the queue and returns what was in it.
func (q *fifo[T]) flush() []T {
	all := q.all()
	*q = fifo[T]{}
	return all
}
