package logging

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/port"
)

// maxLines is how many lines a Lines keeps.
const maxLines = 200

// Lines keeps the last lines of the server log, redacted for sharing. It admits only data that is
// known to be safe:
//
//   - the message, a constant. TestLines_MessagesAreFixed enforces that, and lists the few
//     exceptions;
//   - numeric, time and boolean fields;
//   - string fields in safeFields that match their pattern;
//   - an error's kind: see errorKind.
//
// Other fields keep only their key. The zero value is empty. Lines is safe for concurrent use.
type Lines struct {
	// Unredacted, unless nil, receives the lines too, at its own level and not redacted.
	Unredacted zapcore.Core

	mu   sync.Mutex
	ring [maxLines]string
	next int // index of the next line
}

// Last returns the lines, the oldest first.
func (l *Lines) Last() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	lines := slices.Concat(l.ring[l.next:], l.ring[:l.next])
	return slices.DeleteFunc(lines, func(line string) bool { return line == "" })
}

func (l *Lines) add(line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ring[l.next] = line
	l.next = (l.next + 1) % maxLines
}

// Wrap returns a logger that writes to log, and also records its lines in l.
func (l *Lines) Wrap(log *zap.Logger) *zap.Logger {
	return log.WithOptions(zap.WrapCore(func(core zapcore.Core) zapcore.Core {
		if p, ok := core.(terminalCore); ok { // IsTerminalFormat needs it outermost
			return terminalCore{l.tee(p.Core)}
		}
		return l.tee(core)
	}))
}

func (l *Lines) tee(core zapcore.Core) zapcore.Core {
	both := zapcore.NewTee(core, &linesCore{LevelEnabler: core, lines: l})
	if l.Unredacted != nil {
		both = zapcore.NewTee(both, l.Unredacted)
	}
	return requestsCore{both, requestsOf(core)}
}

// linesCore writes to a Lines.
type linesCore struct {
	zapcore.LevelEnabler
	lines  *Lines
	fields []zapcore.Field
}

// With implements zapcore.Core.
func (c *linesCore) With(fields []zapcore.Field) zapcore.Core {
	return &linesCore{c.LevelEnabler, c.lines, slices.Concat(c.fields, fields)}
}

// Check implements zapcore.Core.
func (c *linesCore) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.Enabled(e.Level) {
		return checked.AddCore(e, c)
	}
	return checked
}

// Write implements zapcore.Core.
func (c *linesCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s %s", e.Time.UTC().Format("2006-01-02T15:04:05.000Z"), e.Level, escapeUnprintable(e.Message))
	for _, f := range slices.Concat(c.fields, fields) {
		if f.Type != zapcore.SkipType {
			fmt.Fprintf(&b, " %s=%s", f.Key, redactField(&f))
		}
	}
	c.lines.add(b.String())
	return nil
}

// Sync implements zapcore.Core.
func (c *linesCore) Sync() error { return nil }

var (
	hexID      = regexp.MustCompile(`^[0-9a-f]{1,16}$`)
	methodName = regexp.MustCompile(`^/(etcdserverpb|v3lockpb|v3electionpb|detcd\.v1)\.[A-Za-z]+/[A-Za-z]+$`)
	safeWord   = regexp.MustCompile(`^(client|peer|clients|metrics|files|interrupt|terminated)$`)
)

// safeFields maps the keys of program-generated string fields to the pattern of their values.
var safeFields = map[string]*regexp.Regexp{
	"local-member-id": hexID, "old-member-id": hexID, "member-id": hexID, "remote-peer-id": hexID, "cluster-id": hexID,
	"member": hexID, "learner": hexID, "leader": hexID, "old-leader": hexID, "from": hexID, "to": hexID, "told-by": hexID,
	"response type": methodName, "port": safeWord, "signal": safeWord,
}

// redacted replaces a hidden value.
const redacted = "…"

// redactField returns the part of a field's value that is safe to share.
func redactField(f *zapcore.Field) string {
	switch f.Type {
	case zapcore.BoolType, zapcore.DurationType, zapcore.TimeType, zapcore.TimeFullType, zapcore.Float64Type, zapcore.Float32Type,
		zapcore.Int64Type, zapcore.Int32Type, zapcore.Int16Type, zapcore.Int8Type,
		zapcore.Uint64Type, zapcore.Uint32Type, zapcore.Uint16Type, zapcore.Uint8Type:
		e := zapcore.NewMapObjectEncoder()
		f.AddTo(e)
		if t, ok := e.Fields[f.Key].(time.Time); ok {
			return t.UTC().Format("2006-01-02T15:04:05.000Z")
		}
		return fmt.Sprint(e.Fields[f.Key])
	case zapcore.StringType:
		if pattern := safeFields[f.Key]; pattern != nil && pattern.MatchString(f.String) {
			return f.String
		}
	case zapcore.StringerType:
		if took, ok := f.Interface.(time.Duration); ok { // Port logs durations this way
			return took.String()
		}
	case zapcore.ErrorType:
		if err, ok := f.Interface.(error); ok {
			return errorKind(err)
		}
	}
	return redacted
}

// safeErrors are errors with constant texts.
var safeErrors = []error{
	context.Canceled, context.DeadlineExceeded, io.ErrUnexpectedEOF, io.EOF, port.ErrNotExist, port.ErrExist, port.ErrNoSpace,
}

// errorKind describes an error without request or stored data, as error texts can name keys, users
// and files.
func errorKind(err error) string {
	for _, safe := range safeErrors {
		if errors.Is(err, safe) {
			return fmt.Sprintf("%q", safe)
		}
	}
	if errno := syscall.Errno(0); errors.As(err, &errno) {
		return fmt.Sprintf("%q", errno)
	}
	// rpctypes.Error converts only errors in etcd's table, whose texts are constant.
	if e, ok := rpctypes.Error(err).(rpctypes.EtcdError); ok && !errors.As(err, new(rpctypes.EtcdError)) {
		return fmt.Sprintf("%q", e.Error())
	}
	if s, ok := status.FromError(err); ok {
		return s.Code().String()
	}
	for inner := errors.Unwrap(err); inner != nil; inner = errors.Unwrap(err) {
		err = inner
	}
	return fmt.Sprintf("%T", err)
}
