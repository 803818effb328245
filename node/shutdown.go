package node

import (
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/raftlog"
)

// BackupFlushTimeout is how much longer Member.Stop can take with continuous backup.
const BackupFlushTimeout = backup.FlushTimeout

// DrainTimeout is how long the calls in flight may take between Member.PrepareStop and Member.Stop.
const DrainTimeout = 1500 * time.Millisecond

// shutdown is the task that stops a member gracefully: see Member.Stop.
type shutdown struct {
	env *core.Env
	core.NopTask
	owner              *core.Owner
	log                *raftlog.Log
	transferLeadership func(to port.MemberID)
	// successor returns the member that should lead next, or 0.
	successor func() port.MemberID
	// shutDown fails pending requests, and closes the WAL.
	shutDown func()
	// flushBackup uploads the last writes. It runs after the WAL is closed, when this member can
	// commit no further write.
	flushBackup func(done func())
	term        uint64       // in which the leadership transfer began
	deadline    port.Instant // of the leadership transfer
	done        func()       // called once, at the end
}

// begin starts the shutdown. done is called after the WAL is closed and the final upload ends.
func (s *shutdown) begin(done func()) {
	if s.env.Stopping() {
		return
	}
	s.owner.BeginStop()
	s.done = done
	if s.env.Err() != nil {
		s.env.AfterTurn(s.onWALClosed)
		return
	}
	s.maybeTransfer()
	if s.env.Now() >= s.deadline {
		s.shutDown()
	}
}

// maybeTransfer makes a leader start a leadership transfer, once per term.
func (s *shutdown) maybeTransfer() {
	to := s.successor()
	if to == 0 || s.term == s.env.Term() {
		return
	}
	s.term = s.env.Term()
	s.deadline = s.env.Now().Add(s.env.ElectionTimeout())
	s.env.Log(port.Info, "transferring leadership", "to", to)
	s.transferLeadership(to)
}

var markTransferTimedOut = mark.Rare("a stopping leader's leadership transfer times out")

// Tick continues the shutdown once the leadership transfer has finished or timed out.
func (s *shutdown) Tick(now port.Instant) {
	if s.env.Stopping() && !s.log.Closing() && (s.env.Role() != core.Leader || now >= s.deadline) {
		markTransferTimedOut.HitIf(s.env.Role() == core.Leader)
		s.shutDown()
	}
}

// onWALClosed finishes the shutdown once the WAL is closed.
func (s *shutdown) onWALClosed() {
	if s.done != nil {
		s.flushBackup(s.done)
		s.done = nil
	}
}
