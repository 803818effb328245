package logging

import (
	"bytes"
	"encoding/json"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// Requests writes the lines of the request log to a logger's outputs. They bypass its level and
// format, and the Lines of a report. Requests is safe for concurrent use.
type Requests struct {
	queues []*queue
	// private is set if the logger's Sync does not know the queues.
	private bool
}

// RequestsOf returns the Requests of a logger. A logger without queues, such as that of a program
// that embeds detcd, gets each line as a field of an info entry.
func RequestsOf(l *zap.Logger) *Requests { return requestsOf(l.Core()) }

func requestsOf(core zapcore.Core) *Requests {
	switch c := core.(type) {
	case terminalCore:
		return requestsOf(c.Core)
	case requestsCore:
		return c.requests
	}
	q := newQueue(core)
	q.requests.write = lineByLine(func(line []byte) error {
		if !core.Enabled(zapcore.InfoLevel) {
			return nil
		}
		// Check is skipped, as a sampler would drop lines without counting them.
		e := zapcore.Entry{Level: zapcore.InfoLevel, Time: time.Now(), Message: "request"}
		return core.Write(e, []zap.Field{zap.Reflect("call", json.RawMessage(bytes.Clone(line)))})
	})
	return &Requests{queues: []*queue{q}, private: true}
}

// Add queues a copy of a line of JSON, which ends with a newline. It never waits for an output.
func (r *Requests) Add(line []byte) {
	for _, q := range r.queues {
		q.addRequest(line)
	}
}

// Dropped returns the number of dropped lines, summed over the outputs.
func (r *Requests) Dropped() (lines uint64) {
	for _, q := range r.queues {
		q.mu.Lock()
		lines += q.requests.dropped
		q.mu.Unlock()
	}
	return lines
}

// Flush waits a bounded time for the lines that the logger's Sync would miss.
func (r *Requests) Flush() {
	if r.private {
		_ = r.queues[0].Sync() // lost lines are counted
	}
}

// requestsCore attaches a Requests to a logger.
type requestsCore struct {
	zapcore.Core
	requests *Requests
}

// With implements zapcore.Core.
func (c requestsCore) With(fields []zapcore.Field) zapcore.Core {
	return requestsCore{c.Core.With(fields), c.requests}
}

// withRequests attaches the queues of a core's outputs, if it has any.
func withRequests(core zapcore.Core, queues []*queue) zapcore.Core {
	if len(queues) == 0 {
		return core
	}
	return requestsCore{core, &Requests{queues: queues}}
}

// lineByLine adapts an output that takes single lines to requestQueue.write.
func lineByLine(send func(line []byte) error) func([]byte) (int, error) {
	return func(lines []byte) (written int, _ error) {
		for line := range bytes.Lines(lines) {
			err := send(line)
			if err != nil {
				return written, err
			}
			written += len(line)
		}
		return written, nil
	}
}
