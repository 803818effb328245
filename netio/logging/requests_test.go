package logging

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coreos/go-systemd/v22/journal"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"
)

const requestLine = `{"msg":"request"}` + "\n"

func TestRequests_ABlockedOutputDropsOnlyRequestLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &gatedOutput{open: make(chan struct{})}
		encoder, _ := newEncoder("json")
		w := newQueuedWriter(zapcore.AddSync(out), encoder)
		log := zap.New(withRequests(zapcore.NewCore(encoder, w, zap.InfoLevel), []*queue{w.queue}))
		r := RequestsOf(log)
		r.Add([]byte(requestLine))
		time.Sleep(2 * requestDelay) // its write now blocks
		log.Info("before")
		const flood = 2 * queueBytes / len(requestLine)
		for range flood {
			r.Add([]byte(requestLine))
		}
		log.Info("after")
		close(out.open)
		synctest.Wait()
		text := strings.Join(out.lines, "")
		written := strings.Count(text, requestLine)
		if r.Dropped() == 0 || written+int(r.Dropped()) != flood+1 {
			t.Errorf("%d lines written and %d dropped, of %d", written, r.Dropped(), flood+1)
		}
		for i, want := range []string{requestLine, droppedRequestsMessage, "before", "after"} {
			if !strings.Contains(out.lines[i], want) {
				t.Errorf("write %d is %.100q, want %q", i, out.lines[i], want)
			}
		}
	})
}

func TestRequests_AFailedWriteIsCounted(t *testing.T) {
	r := RequestsOf(zap.NewNop())
	r.queues[0].requests.write = func([]byte) (int, error) { return 1, syscall.ENOSPC }
	r.Add([]byte(requestLine))
	r.Add([]byte(requestLine))
	r.Flush()
	if r.Dropped() != 2 {
		t.Errorf("%d dropped lines", r.Dropped())
	}
}

func TestRequests_BypassLevelFormatAndReport(t *testing.T) {
	for _, c := range []Config{{Rotation: "{}"}, {Format: "console"}, {Format: TerminalFormat}} {
		c.Outputs = []string{filepath.Join(t.TempDir(), "log")}
		c.Level = "error"
		c.Queued = true
		log, _, err := New(c)
		if err != nil {
			t.Fatal(err)
		}
		var report Lines
		long := `{"key":"` + strings.Repeat("k", requestWriteBytes) + "\"}\n"
		r := RequestsOf(report.Wrap(log).With(zap.Int("n", 1)))
		r.Add([]byte(long))
		r.Add([]byte(requestLine))
		_ = log.Sync()
		text, _ := os.ReadFile(c.Outputs[0])
		if string(text) != long+requestLine || len(report.Last()) > 0 {
			t.Errorf("%+v: the file has %q, and the report %q", c, text, report.Last())
		}
	}
}

func TestRequests_ReachAnEmbeddersLogger(t *testing.T) {
	core, logged := observer.New(zap.InfoLevel)
	var report Lines
	r := RequestsOf(report.Wrap(zap.New(core)))
	r.Add([]byte(requestLine))
	r.Flush()
	if logged.FilterFieldKey("call").Len() != 1 || len(report.Last()) > 0 {
		t.Errorf("the log has %v, and the report %q", logged.All(), report.Last())
	}
}

func TestRequests_AreSeparateJournalEntries(t *testing.T) {
	var sent []journal.Priority
	core := &journalCore{send: func(_ string, p journal.Priority, _ map[string]string) error {
		sent = append(sent, p)
		return nil
	}}
	q := core.addQueue()
	q.addRequest([]byte(requestLine))
	q.addRequest([]byte(requestLine))
	_ = core.Sync()
	if !slices.Equal(sent, []journal.Priority{journal.PriDebug, journal.PriDebug}) {
		t.Errorf("sent with the priorities %v", sent)
	}
}
