package logging

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"github.com/coreos/go-systemd/v22/journal"
	"go.uber.org/zap/zapcore"
)

const (
	// journalOutput is etcd's name for the journal of systemd.
	journalOutput = "systemd/journal"
	journalSocket = "/run/systemd/journal/socket"
)

// journalCore sends each line to the journal, with its level as the priority. Lines that fail to
// send go to fallback.
type journalCore struct {
	zapcore.LevelEnabler
	encoder  zapcore.Encoder
	send     func(text string, p journal.Priority, fields map[string]string) error
	fallback io.Writer
	queue    *queue // if nil, Write sends the line itself
}

// newJournal returns the core for the journal. As in etcd, the journal must be the only output, and
// must exist.
func newJournal(outputs []string, encoder zapcore.Encoder, level zapcore.LevelEnabler) (*journalCore, error) {
	for _, o := range outputs {
		if o != journalOutput {
			return nil, fmt.Errorf("running with systemd/journal but other '--log-outputs' "+
				"values (%q) are configured; remove one or the other", outputs)
		}
	}
	c, err := net.Dial("unixgram", journalSocket)
	if err != nil {
		return nil, fmt.Errorf("can't find journal (%w)", err)
	}
	_ = c.Close()
	return &journalCore{level, encoder, journal.Send, os.Stderr, nil}, nil
}

// addQueue puts a queue before the journal. Request lines get the priority debug: journald limits
// its rate separately, so they do not use up the server's allowance.
func (c *journalCore) addQueue() *queue {
	direct := *c
	c.queue = newQueue(&direct)
	c.queue.requests.write = lineByLine(func(line []byte) error {
		return direct.sendLine(zapcore.Entry{Level: zapcore.DebugLevel}, string(line))
	})
	return c.queue
}

// With implements zapcore.Core.
func (c *journalCore) With(fields []zapcore.Field) zapcore.Core {
	clone := *c
	clone.encoder = c.encoder.Clone()
	for _, f := range fields {
		f.AddTo(clone.encoder)
	}
	return &clone
}

// Check implements zapcore.Core.
func (c *journalCore) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.Enabled(e.Level) {
		return checked.AddCore(e, c)
	}
	return checked
}

// Write implements zapcore.Core.
func (c *journalCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	line, err := c.encoder.EncodeEntry(e, fields)
	if err != nil {
		return err
	}
	text := line.String()
	line.Free()
	if c.queue == nil {
		return c.sendLine(e, text)
	}
	c.queue.add(len(text), func() error { return c.sendLine(e, text) })
	if e.Level > zapcore.ErrorLevel { // the process may exit next
		return c.Sync()
	}
	return nil
}

func (c *journalCore) sendLine(e zapcore.Entry, text string) error {
	err := c.send(text, priority(e.Level), map[string]string{
		"PACKAGE":           filepath.Base(filepath.Dir(e.Caller.File)),
		"SYSLOG_IDENTIFIER": filepath.Base(os.Args[0]),
	})
	if err != nil {
		_, err = io.WriteString(c.fallback, text)
	}
	return err
}

// Sync implements zapcore.Core. Only queued lines need flushing.
func (c *journalCore) Sync() error {
	if c.queue == nil {
		return nil
	}
	return c.queue.Sync()
}

func priority(l zapcore.Level) journal.Priority {
	switch {
	case l <= zapcore.DebugLevel:
		return journal.PriDebug
	case l == zapcore.InfoLevel:
		return journal.PriInfo
	case l == zapcore.WarnLevel:
		return journal.PriWarning
	case l == zapcore.ErrorLevel:
		return journal.PriErr
	}
	return journal.PriCrit
}
