package logging

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/buffer"
	"go.uber.org/zap/zapcore"
)

// TerminalFormat is the human-readable format for terminals: time of day, level, message and
// fields. It lowers the Raft library's info lines to debug.
const TerminalFormat = "person"

// IsTerminalFormat reports whether a logger uses the terminal format. Callers may then merge
// several lines meant for programs into one.
func IsTerminalFormat(l *zap.Logger) bool {
	_, ok := l.Core().(terminalCore)
	return ok
}

// terminalCore lowers the Raft library's info lines to debug.
type terminalCore struct{ zapcore.Core }

// With implements zapcore.Core.
func (c terminalCore) With(fields []zapcore.Field) zapcore.Core {
	return terminalCore{c.Core.With(fields)}
}

// Check implements zapcore.Core.
func (c terminalCore) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.Enabled(e.Level) {
		return checked.AddCore(e, c)
	}
	return checked
}

// Write implements zapcore.Core. The caller is known only here, not in Check.
func (c terminalCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	fromRaft := strings.HasPrefix(e.Caller.Function, "go.etcd.io/raft/") ||
		strings.Contains(e.Caller.Function, "(*raftLogger)")
	if e.Level == zapcore.InfoLevel && fromRaft {
		e.Level = zapcore.DebugLevel
	}
	c.Core.Check(e, nil).Write(fields...) // the parts of a tee may have different levels
	return nil
}

// terminalEncoder writes a line as "15:04:05.000 INFO  message: error (key value, key value)".
type terminalEncoder struct {
	*zapcore.MapObjectEncoder
}

var lineBuffers = buffer.NewPool()

func newTerminalEncoder() *terminalEncoder {
	return &terminalEncoder{MapObjectEncoder: zapcore.NewMapObjectEncoder()}
}

// Clone implements zapcore.Encoder.
func (e *terminalEncoder) Clone() zapcore.Encoder {
	c := newTerminalEncoder()
	maps.Copy(c.Fields, e.Fields)
	return c
}

// EncodeEntry implements zapcore.Encoder.
func (e *terminalEncoder) EncodeEntry(entry zapcore.Entry, fields []zapcore.Field) (*buffer.Buffer, error) {
	merged := e.Clone().(*terminalEncoder)
	var details []string
	for _, key := range slices.Sorted(maps.Keys(e.Fields)) {
		details = append(details, key+" "+formatValue(e.Fields[key]))
	}
	failure := ""
	for _, f := range fields {
		f.AddTo(merged)
		switch v, ok := merged.Fields[f.Key]; {
		case !ok:
		case f.Key == "error":
			failure = ": " + escapeUnprintable(fmt.Sprint(v))
		default:
			details = append(details, f.Key+" "+formatValue(v))
		}
	}
	b := lineBuffers.Get()
	fmt.Fprintf(b, "%s %-5s %s%s", entry.Time.Format("15:04:05.000"), entry.Level.CapitalString(), escapeUnprintable(entry.Message), failure)
	if len(details) > 0 {
		fmt.Fprintf(b, " (%s)", strings.Join(details, ", "))
	}
	b.AppendByte('\n')
	return b, nil
}

// formatValue formats a value, with quotes only where needed.
func formatValue(v any) string {
	switch v := v.(type) {
	case string:
		if v == "" || strings.ContainsAny(v, " ,()\"") {
			return strconv.Quote(v)
		}
		return escapeUnprintable(v)
	case time.Time:
		return v.Format(time.RFC3339Nano)
	case []any:
		words := make([]string, len(v))
		for i := range v {
			words[i] = formatValue(v[i])
		}
		return strings.Join(words, " ")
	}
	return fmt.Sprint(v)
}

// escapeUnprintable escapes newlines and terminal control characters, as text may be untrusted.
func escapeUnprintable(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return text
	}
	quoted := strconv.Quote(text)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}
