package core

import (
	"fmt"
	"strings"

	"go.etcd.io/raft/v3"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// maxCountedLines is the number of distinct lines that a raftLogger counts before it starts over.
var maxCountedLines = mark.NewThreshold("core.maxCountedLines", 1, 256)

// raftLogger writes Raft's log lines to the server log. It drops debug lines without formatting
// them.
//
// A member without a quorum logs the same pre-vote lines several times per second. So a line is
// written only at its first, second, fourth, eighth, ... occurrence, with the count. An election
// that makes progress changes the term, and thus produces new lines.
type raftLogger struct {
	log    port.Logger
	counts map[string]uint64 // occurrences of each line; never ranged over
}

var _ raft.Logger = (*raftLogger)(nil)

// NewRaftLogger returns a raft.Logger that writes to log. Its Fatal and Panic methods panic with a
// RaftPanic.
func NewRaftLogger(log port.Logger) *raftLogger {
	return &raftLogger{log: log, counts: make(map[string]uint64)}
}

func (l *raftLogger) Debug(...any)          {}
func (l *raftLogger) Debugf(string, ...any) {}

func (l *raftLogger) Info(v ...any) { l.write(port.Info, fmt.Sprint(v...)) }

func (l *raftLogger) Infof(f string, v ...any) {
	if l.log.Muted() {
		return
	}
	// This line is normal with asynchronous storage writes, and too frequent to format.
	const frequent = "missing from unstable log; ignoring"
	if strings.HasSuffix(f, frequent) {
		l.write(port.Debug, "an entry is "+frequent)
		return
	}
	l.write(port.Info, fmt.Sprintf(f, v...))
}

func (l *raftLogger) Warning(v ...any)            { l.write(port.Warn, fmt.Sprint(v...)) }
func (l *raftLogger) Warningf(f string, v ...any) { l.write(port.Warn, fmt.Sprintf(f, v...)) }

func (l *raftLogger) Error(v ...any)            { l.write(port.Warn, fmt.Sprint(v...)) }
func (l *raftLogger) Errorf(f string, v ...any) { l.write(port.Warn, fmt.Sprintf(f, v...)) }

func (l *raftLogger) Fatal(v ...any)            { panic(RaftPanic(fmt.Sprint(v...))) }
func (l *raftLogger) Fatalf(f string, v ...any) { panic(RaftPanic(fmt.Sprintf(f, v...))) }
func (l *raftLogger) Panic(v ...any)            { panic(RaftPanic(fmt.Sprint(v...))) }
func (l *raftLogger) Panicf(f string, v ...any) { panic(RaftPanic(fmt.Sprintf(f, v...))) }

// write counts a line, and logs it if the count is a power of two.
func (l *raftLogger) write(level port.Level, line string) {
	if len(l.counts) >= maxCountedLines.Get() {
		clear(l.counts)
	}
	n := l.counts[line] + 1
	l.counts[line] = n
	switch {
	case n&(n-1) != 0:
		return
	case n > 1:
		line = fmt.Sprintf("%s (%d times so far)", line, n)
	}
	l.log.Log(level, line)
}

// RaftPanic is the value with which Raft's logger panics. It holds Raft's message.
type RaftPanic string

// Error implements error.
func (p RaftPanic) Error() string { return "raft: " + string(p) }
