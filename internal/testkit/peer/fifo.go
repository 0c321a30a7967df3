package peer

import "sync"

// fifo is a queue without a limit: put never waits.
type fifo[T any] struct {
	mu     sync.Mutex // guards the fields below
	more   *sync.Cond
	list   []T
	closed bool
}

func newFifo[T any]() *fifo[T] {
	q := &fifo[T]{}
	q.more = sync.NewCond(&q.mu)
	return q
}

func (q *fifo[T]) put(x T) {
	q.mu.Lock()
	q.list = append(q.list, x)
	q.mu.Unlock()
	q.more.Signal()
}

// take waits for the next element. ok is false once the queue is closed and empty.
func (q *fifo[T]) take() (x T, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.list) == 0 && !q.closed {
		q.more.Wait()
	}
	if len(q.list) == 0 {
		return x, false
	}
	x, q.list = q.list[0], q.list[1:]
	return x, true
}

func (q *fifo[T]) close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.more.Signal()
}
