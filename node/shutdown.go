package node

import (
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/shipper"
	"github.com/detcd/detcd/node/port"
)

// BackupFlushTimeout is how much longer Member.Stop can take with continuous backup.
const BackupFlushTimeout = shipper.FlushTimeout

// shutdown is the member's end in good order: a leader hands leadership over if someone can take it, requests under way are answered, the log is closed.
type shutdown struct {
	env *core.Env
	core.NopTask
	owner    *core.Owner
	writer   *raftlog.Log
	handOver func(to port.MemberID)
	// successor returns the member that should lead next, or 0.
	successor func() port.MemberID
	// shutDown answers what waits, and closes the log.
	shutDown func()
	// flushBackup uploads the last writes. It follows the log's closing, after which none commits.
	flushBackup func(done func())
	deadline    port.Instant // for handing leadership over
	done        func()       // called once, at the end
}

// begin begins a stop. done is called when the log is closed, and the final upload has ended.
func (s *shutdown) begin(done func()) {
	if s.env.Stopping() {
		return
	}
	s.owner.BeginStop()
	s.done = done
	if s.env.Err() != nil {
		s.env.Later(s.closed)
		return
	}
	s.deadline = s.env.Now().Add(s.env.ElectionTimeout())
	if to := s.successor(); to != 0 {
		s.env.Log(port.Info, "transferring leadership", "to", to)
		s.handOver(to)
		return
	}
	s.shutDown()
}

var markHandOverFailed = mark.Rare("a leader that stops can't hand leadership over in time")

// Tick goes on with a stop once leadership is handed over, or that took too long.
func (s *shutdown) Tick(now port.Instant) {
	if s.env.Stopping() && !s.writer.Closing() && (s.env.Role() != Leader || now >= s.deadline) {
		markHandOverFailed.HitIf(s.env.Role() == Leader)
		s.shutDown()
	}
}

// closed finishes the stop once the log is closed.
func (s *shutdown) closed() {
	if s.done != nil {
		s.flushBackup(s.done)
		s.done = nil
	}
}
