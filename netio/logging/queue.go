package logging

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

const (
	// queueBytes bounds the lines that wait for one output. It holds a burst of some 15,000.
	queueBytes = 4 << 20
	// tailBytes is how much of a backlog Sync keeps if the output is too slow.
	tailBytes = 8 << 10
	// syncTimeout is how long Sync waits for the backlog, and then for its tail.
	syncTimeout = 1500 * time.Millisecond
)

const (
	droppedMessage         = "dropped log lines, as the log output was blocked or failing"
	droppedRequestsMessage = "dropped request log lines, as the log output was slow or failing"
)

var errBlocked = errors.New("the log output is blocked")

// queue decouples callers from one output, which may block for ever. When it is full it drops the
// oldest lines, so that a fatal error is never dropped. Its goroutine runs only while lines wait.
type queue struct {
	// reportDropped logs the number of dropped lines, directly to the output.
	reportDropped func(message string, dropped int) error
	timeout       time.Duration

	mu             sync.Mutex
	lines          []queuedLine
	bytes, dropped int
	// addedBytes counts the bytes of all lines so far.
	addedBytes int64
	// idle is closed when the goroutine ends. It is nil while none runs.
	idle chan struct{}
	// blocked is set from a Sync that timed out until the next write returns.
	blocked  bool
	requests requestQueue
}

type queuedLine struct {
	bytes int
	write func() error
}

// add never blocks.
func (q *queue) add(bytes int, write func() error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lines = append(q.lines, queuedLine{bytes, write})
	q.bytes += bytes
	q.addedBytes += int64(bytes)
	q.trim()
	q.start()
}

// trim drops the oldest lines beyond queueBytes. The newest one stays, whatever its size.
func (q *queue) trim() {
	for q.bytes > queueBytes && len(q.lines) > 1 {
		q.pop()
		q.dropped++
	}
}

// trimBefore drops the backlog added before offset, except for its tail and its last line.
func (q *queue) trimBefore(offset int64) {
	later := q.addedBytes - offset
	for len(q.lines) > 0 {
		backlog := int64(q.bytes) - later
		if backlog <= max(tailBytes, int64(q.lines[0].bytes)) {
			return
		}
		q.pop()
		q.dropped++
	}
}

func (q *queue) pop() queuedLine {
	line := q.lines[0]
	q.lines[0] = queuedLine{}
	q.lines = q.lines[1:]
	q.bytes -= line.bytes
	return line
}

// start starts the goroutine, if it is needed. The caller holds q.mu.
func (q *queue) start() {
	if q.idle == nil && q.pending() {
		q.idle = make(chan struct{})
		go q.run()
	}
}

func (q *queue) pending() bool { return len(q.lines) > 0 || q.requests.pending() }

// run writes the lines, those of the server first.
func (q *queue) run() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.pending() {
		if len(q.lines) > 0 {
			q.writeLine()
		} else {
			q.writeRequests()
			q.reportDroppedRequests()
		}
		q.blocked = false
	}
	close(q.idle)
	q.idle = nil
	q.lines = nil
}

// writeLine writes the oldest line, for which it releases q.mu. One that fails, as on a full disk,
// counts as dropped.
func (q *queue) writeLine() {
	line := q.pop()
	dropped := q.dropped
	q.dropped = 0
	q.mu.Unlock()
	if dropped > 0 {
		err := q.reportDropped(droppedMessage, dropped)
		if err == nil {
			dropped = 0
		}
	}
	err := line.write()
	if err != nil {
		dropped++
	}
	q.mu.Lock()
	q.dropped += dropped
}

// Sync waits until the output has taken all lines, for a bounded time. It precedes an exit, so the
// last lines before the call matter most: if the output is slow, the earlier ones are dropped.
func (q *queue) Sync() error {
	q.mu.Lock()
	q.start()
	idle := q.idle
	blocked := q.blocked
	offset := q.addedBytes
	q.mu.Unlock()
	if blocked {
		return errBlocked
	}
	if idle == nil || closesWithin(idle, q.timeout) {
		return nil
	}
	q.mu.Lock()
	q.trimBefore(offset)
	q.requests.dropAll()
	q.mu.Unlock()
	if closesWithin(idle, q.timeout) {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.blocked = q.idle != nil
	return errBlocked
}

func closesWithin(c <-chan struct{}, d time.Duration) bool {
	select {
	case <-c:
		return true
	case <-time.After(d):
		return false
	}
}

// newQueue returns a queue that reports dropped lines to direct, a core without a queue.
func newQueue(direct zapcore.Core) *queue {
	return &queue{timeout: syncTimeout, reportDropped: func(message string, dropped int) error {
		e := zapcore.Entry{Level: zapcore.WarnLevel, Time: time.Now(), Message: message}
		return direct.Write(e, []zap.Field{zap.Int("dropped-lines", dropped)})
	}}
}

// queuedWriter is a file or stream behind a queue.
type queuedWriter struct {
	*queue
	out io.Writer
}

func newQueuedWriter(out zapcore.WriteSyncer, encoder zapcore.Encoder) queuedWriter {
	q := newQueue(zapcore.NewCore(encoder, out, zapcore.WarnLevel))
	q.requests.write = out.Write
	return queuedWriter{q, out}
}

// Write implements io.Writer. zap passes one line, and reuses its buffer.
func (w queuedWriter) Write(p []byte) (int, error) {
	line := bytes.Clone(p)
	w.add(len(line), func() error {
		_, err := w.out.Write(line)
		return err
	})
	return len(p), nil
}
