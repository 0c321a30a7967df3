package redlocktest

import (
	"sync"
	"time"
)

// chunkOverhead is about how much memory a waiting chunk needs besides its bytes. It counts for the
// queue's limit, too.
const chunkOverhead = 64

// chunk is the data of one read or write.
type chunk struct {
	data        []byte
	at          time.Time
	jitterShare float64 // its share of the longest jitter
}

// queue holds the bytes of one direction of a connection, in order. It has one reader. ready and
// space may also wake their readers without a reason.
type queue struct {
	limit int           // set by newQueue, then read-only
	ready chan struct{} // has a token after a chunk was added, or when the queue has ended
	space chan struct{} // has a token after a chunk was removed

	mu     sync.Mutex // guards the fields below
	chunks []chunk
	size   int  // bytes in all chunks
	done   bool // the queue has ended
	mute   bool // new chunks are dropped
}

func newQueue(limit int) *queue {
	return &queue{limit: limit, ready: make(chan struct{}, 1), space: make(chan struct{}, 1)}
}

// push adds c, and keeps its data. It returns false if the queue is full. If the queue has ended,
// it drops c and returns true.
func (q *queue) push(c chunk) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.done || q.mute {
		return true
	}
	if q.size+len(q.chunks)*chunkOverhead >= q.limit {
		return false
	}
	q.chunks = append(q.chunks, c)
	q.size += len(c.data)
	wake(q.ready)
	return true
}

// head returns the oldest chunk, and leaves it in the queue. ok is false if the queue is empty.
// done is true if it stays empty.
func (q *queue) head() (c chunk, ok, done bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.chunks) == 0 {
		return chunk{}, false, q.done
	}
	return q.chunks[0], true, false
}

// advance removes n bytes from the oldest chunk, if that is still there.
func (q *queue) advance(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.chunks) == 0 {
		return // aborted meanwhile
	}
	q.size -= n
	if rest := q.chunks[0].data[n:]; len(rest) > 0 {
		q.chunks[0].data = rest
		return
	}
	q.chunks[0] = chunk{}
	q.chunks = q.chunks[1:]
	wake(q.space)
}

// finish ends the queue. Its chunks can still be read.
func (q *queue) finish() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.done = true
	wake(q.ready)
}

// abort ends the queue and drops its chunks.
func (q *queue) abort() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.done, q.chunks, q.size = true, nil, 0
	wake(q.ready)
	wake(q.space)
}

// silence drops everything that is added from now on.
func (q *queue) silence() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mute = true
}

// isOpen returns whether the queue still keeps what is added.
func (q *queue) isOpen() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.done && !q.mute
}

// waiting returns the number of bytes in the queue.
func (q *queue) waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.size
}

// wake wakes one waiter, now or when it next waits.
func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
