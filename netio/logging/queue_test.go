package logging

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// gatedOutput blocks until open is closed.
type gatedOutput struct {
	open  chan struct{}
	lines []string
}

func (g *gatedOutput) Write(p []byte) (int, error) {
	<-g.open
	g.lines = append(g.lines, string(p))
	return len(p), nil
}

func TestQueue_ABlockedOutputBlocksNoCaller(t *testing.T) {
	const logged = 10_000
	out := &gatedOutput{open: make(chan struct{})}
	encoder, _ := newEncoder("json")
	w := newQueuedWriter(zapcore.AddSync(out), encoder)
	w.timeout = time.Millisecond
	log := zap.New(zapcore.NewCore(encoder, w, zap.InfoLevel))
	for range logged {
		log.Info(strings.Repeat("x", 1000))
	}
	w.mu.Lock()
	if w.bytes > queueBytes {
		t.Errorf("%d bytes are queued", w.bytes)
	}
	idle := w.idle
	w.mu.Unlock()
	log.DPanic("the last line") // it syncs, like a fatal error
	err := log.Sync()
	if !errors.Is(err, errBlocked) {
		t.Errorf("Sync: %v", err)
	}
	close(out.open)
	<-idle
	accounted := 0
	for _, line := range out.lines {
		count := 1
		_, number, _ := strings.Cut(line, `"dropped-lines":`)
		_, _ = fmt.Sscanf(number, "%d", &count)
		accounted += count
	}
	last := out.lines[len(out.lines)-1]
	if accounted != logged+1 || !strings.Contains(last, "the last line") {
		t.Errorf("%d lines are written or reported as dropped; the last is %s", accounted, last)
	}
}

func TestQueue_KeepsABurstInOrder(t *testing.T) {
	const logged = 2000
	all := lines(t, Config{Queued: true}, func(l *zap.Logger, _ zap.AtomicLevel) {
		for i := range logged {
			l.Info("a line", zap.Int("n", i))
		}
	})
	if len(all) != logged {
		t.Fatalf("%d lines, want %d", len(all), logged)
	}
	for i, line := range all {
		if !strings.Contains(line, fmt.Sprintf(`"n":%d}`, i)) {
			t.Fatalf("line %d is %s", i, line)
		}
	}
}

// A member logs its fatal error before it closes the server, which goes on logging.
func TestQueue_LaterLinesDoNotDisplaceAFatalError(t *testing.T) {
	out := &gatedOutput{open: make(chan struct{})}
	encoder, _ := newEncoder("json")
	w := newQueuedWriter(zapcore.AddSync(out), encoder)
	w.timeout = 200 * time.Millisecond
	log := zap.New(zapcore.NewCore(encoder, w, zap.InfoLevel))
	log.Info("the output blocks on this line")
	later := time.AfterFunc(w.timeout/2, func() {
		for range 100 {
			log.Warn(strings.Repeat("x", 1000))
		}
	})
	defer later.Stop()
	log.DPanic("the cause") // it syncs, like a fatal error
	w.mu.Lock()
	idle := w.idle
	w.mu.Unlock()
	close(out.open)
	<-idle
	if !strings.Contains(strings.Join(out.lines, ""), "the cause") {
		t.Error("the fatal error was dropped")
	}
}
