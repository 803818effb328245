package logging

import (
	"bytes"
	"time"
)

const (
	// requestBatchBytes bounds a batch of request lines, some 8,000. One fills while another is
	// written.
	requestBatchBytes = 2 << 20
	// requestDelay lets request lines share a wakeup and a write.
	requestDelay = 10 * time.Millisecond
	// requestWriteBytes bounds a write of several lines, as the server's lines wait behind it. A
	// pipe on Linux takes this much atomically.
	requestWriteBytes = 4 << 10
)

// requestQueue is the part of a queue that holds request lines. They have their own space, and are
// written only while no line of the server waits. queue.mu guards it.
type requestQueue struct {
	write func(lines []byte) (int, error)
	// filling receives new lines. unwritten is the rest of batch.
	filling, batch, unwritten []byte
	// dropped counts the lost lines, and reported those that a warning has covered.
	dropped, reported uint64
}

func (r *requestQueue) pending() bool { return len(r.filling)+len(r.unwritten) > 0 }

func (r *requestQueue) countDropped(lines []byte) {
	r.dropped += uint64(bytes.Count(lines, []byte{'\n'}))
}

func (r *requestQueue) dropAll() {
	r.countDropped(r.filling)
	r.countDropped(r.unwritten)
	r.filling = nil
	r.unwritten = nil
}

// next removes the lines for one write.
func (r *requestQueue) next() []byte {
	if len(r.unwritten) == 0 {
		r.unwritten = r.filling
		r.filling = r.batch[:0]
		r.batch = r.unwritten
	}
	lines := r.unwritten
	end := bytes.LastIndexByte(lines[:min(len(lines), requestWriteBytes)], '\n')
	if end < 0 {
		end = bytes.IndexByte(lines, '\n')
	}
	r.unwritten = lines[end+1:]
	return lines[:end+1]
}

// addRequest queues a request line, or drops it if there is no space.
func (q *queue) addRequest(line []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	r := &q.requests
	if len(r.filling)+len(line) > requestBatchBytes {
		r.dropped++
		return
	}
	if len(r.filling) == 0 && q.idle == nil {
		time.AfterFunc(requestDelay, func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.start()
		})
	}
	r.filling = append(r.filling, line...)
}

// writeRequests makes one write, for which it releases q.mu.
func (q *queue) writeRequests() {
	r := &q.requests
	lines := r.next()
	q.mu.Unlock()
	written, _ := r.write(lines) // the count shows a failure
	q.mu.Lock()
	r.countDropped(lines[written:])
}

// reportDroppedRequests marks a gap in the log, at most once per batch. It may release q.mu.
func (q *queue) reportDroppedRequests() {
	r := &q.requests
	dropped := r.dropped - r.reported
	if dropped == 0 || len(r.unwritten) > 0 {
		return
	}
	q.mu.Unlock()
	err := q.reportDropped(droppedRequestsMessage, int(dropped))
	q.mu.Lock()
	if err == nil {
		r.reported += dropped
	}
}
