// Package logging writes the server log with zap: as JSON with etcd's keys (level, ts, caller,
// msg), in etcd's console format, or in a format for terminals.
//
// Concurrency: loggers may be used by several goroutines.
package logging

import (
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/detcd/detcd/node/port"
)

// Config configures a logger. Zero values select the defaults.
type Config struct {
	// Level is the minimum level: debug, info (default), warn, error, panic or fatal.
	Level string
	// Format is json (default), console or person.
	Format string
	// Outputs are stderr, stdout, default (stderr), files to append to, or systemd/journal alone.
	// The default is stderr.
	Outputs []string
	// Rotation, if set, rotates the single file in Outputs. It is JSON with maxsize in MiB, maxage
	// in days, maxbackups, localtime and compress.
	Rotation string
	// Queued puts a bounded queue before each output, so that a blocked one drops lines and blocks
	// no caller. Call the logger's Sync before the process exits.
	Queued bool
}

// New returns a zap logger. Its level can be changed while it runs.
func New(c Config) (*zap.Logger, zap.AtomicLevel, error) {
	level := zap.NewAtomicLevel()
	if c.Level != "" {
		if err := level.UnmarshalText([]byte(c.Level)); err != nil {
			return nil, level, fmt.Errorf("log level %q: %w", c.Level, err)
		}
	}
	encoder, err := newEncoder(c.Format)
	if err != nil {
		return nil, level, err
	}
	var queues []*queue
	if slices.Contains(c.Outputs, journalOutput) {
		core, err := newJournal(c.Outputs, encoder, level)
		if err != nil {
			return nil, level, err
		}
		if c.Queued {
			queues = append(queues, core.addQueue())
		}
		return zap.New(withRequests(core, queues), zap.AddCaller()), level, nil
	}
	paths, err := outputPaths(c.Outputs)
	if err != nil {
		return nil, level, err
	}
	sinks, err := openSinks(paths, c.Rotation)
	if err != nil {
		return nil, level, fmt.Errorf("open log output: %w", err)
	}
	if c.Queued {
		for i := range sinks {
			w := newQueuedWriter(sinks[i], encoder)
			sinks[i] = w
			queues = append(queues, w.queue)
		}
	}
	sink := zapcore.NewMultiWriteSyncer(sinks...)
	core := withRequests(zapcore.NewCore(encoder, sink, level), queues)
	if c.Format == TerminalFormat {
		core = terminalCore{core}
	}
	return zap.New(core, zap.AddCaller(), zap.ErrorOutput(sink)), level, nil
}

// newEncoder returns the encoder of a format, with etcd's field names.
func newEncoder(format string) (zapcore.Encoder, error) {
	keys := zapcore.EncoderConfig{
		TimeKey:        "ts",
		LevelKey:       "level",
		NameKey:        "logger",
		CallerKey:      "caller",
		MessageKey:     "msg",
		StacktraceKey:  "stacktrace",
		LineEnding:     zapcore.DefaultLineEnding,
		EncodeLevel:    zapcore.LowercaseLevelEncoder,
		EncodeTime:     encodeTime,
		EncodeDuration: zapcore.StringDurationEncoder,
		EncodeCaller:   zapcore.ShortCallerEncoder,
	}
	switch format {
	case "", "json":
		return zapcore.NewJSONEncoder(keys), nil
	case "console":
		return zapcore.NewConsoleEncoder(keys), nil
	case TerminalFormat:
		return newTerminalEncoder(), nil
	}
	return nil, fmt.Errorf("unknown log format %q: use json or console", format)
}

// encodeTime writes UTC with microseconds, as etcd 3.6 and later do.
func encodeTime(t time.Time, enc zapcore.PrimitiveArrayEncoder) {
	enc.AppendString(t.UTC().Format("2006-01-02T15:04:05.000000Z0700"))
}

// outputPaths converts etcd's output names to zap's, sorted and without duplicates.
func outputPaths(outputs []string) ([]string, error) {
	var paths []string
	for _, o := range outputs {
		switch o {
		case "default":
			o = "stderr"
		case "":
			return nil, fmt.Errorf("a log output is empty")
		}
		paths = append(paths, o)
	}
	if len(paths) == 0 {
		paths = []string{"stderr"}
	}
	slices.Sort(paths)
	return slices.Compact(paths), nil
}

// Port adapts zap to port.Logger, for a member and its transport.
type Port struct{ log *zap.Logger }

var _ port.Logger = Port{}

// NewPort wraps l. Each line names the caller of Log as its caller, skipping wrappers.
func NewPort(l *zap.Logger) Port { return Port{l.WithOptions(zap.AddCallerSkip(1))} }

// Log implements port.Logger.
func (p Port) Log(level port.Level, msg string, kv ...any) {
	entry := p.log.Check(zapcore.Level(level), msg)
	if entry == nil {
		return
	}
	entry.Caller = skipWrappers(entry.Caller)
	fields := make([]zap.Field, 0, (len(kv)+1)/2)
	for i := 0; i < len(kv); i += 2 {
		fields = append(fields, toField(kv[i:]))
	}
	entry.Write(fields...)
}

// Muted implements port.Logger.
func (p Port) Muted() bool { return !p.log.Core().Enabled(zapcore.InfoLevel) }

// toField converts the first key and value of kv. It tolerates malformed pairs, so the line is
// still written.
func toField(kv []any) zap.Field {
	key, ok := kv[0].(string)
	if !ok {
		key = fmt.Sprint(kv[0])
	}
	if len(kv) == 1 {
		return zap.String(key, "(no value)")
	}
	switch v := kv[1].(type) {
	case port.MemberID:
		// etcd logs ids in hex.
		return zap.String(key, fmt.Sprintf("%x", uint64(v)))
	case error:
		return zap.NamedError(key, v)
	case fmt.Stringer:
		return zap.Stringer(key, v)
	}
	return zap.Any(key, kv[1])
}
