package server

import (
	"errors"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/values"
)

// Quarantine is for a member that has ended with node.ErrDiffers, in place of Close. It has left its cluster as by a crash. Clients that are connected are sent away, and who comes is sent to the other members. What is
// left are Status, HashKV, health checks and metrics.
func (s *Server) Quarantine() {
	_ = s.peers.Close(expired()) // what is on its way is of no use
	s.door.Unready()
	s.descriptors.Clients.CloseAll()
}

// fail ends the member.
func (s *Server) fail(err error) { s.driver.Fail(s.ended(err)) }

// ended is told why the member can't go on, and returns what to tell the operator.
func (s *Server) ended(err error) error {
	if !errors.Is(err, node.ErrDiffers) {
		s.recordFailure(err)
		return s.start.Ended(err)
	}
	s.noting.Lock()
	defer s.noting.Unlock()
	e := s.dir.Astray() // another's directory may lie there
	if e == nil {
		e = s.start.NoteCorrupt(s.self, err)
	}
	if e != nil {
		s.log.Warn("failed to record that this member is corrupt; the next start will not detect it", zap.Error(e))
	}
	return s.start.WaysOn(err)
}

// recordFailure keeps a member whose disk is stale from starting again. Only these errors come from
// peers; after others the disk may hang.
func (s *Server) recordFailure(failure error) {
	if !errors.Is(failure, node.ErrStaleData) && !errors.Is(failure, node.ErrBootstrapped) &&
		!errors.Is(failure, node.ErrRemoved) {
		return
	}
	err := s.dir.Astray() // the path may lead to another directory by now
	if err == nil {
		err = s.start.RecordFailure(failure)
	}
	if err != nil {
		s.log.Error("failed to record why this member must not start again; disable its automatic "+
			"restart", zap.Error(err))
	}
}

// trouble listens for what goes wrong in the member.
type trouble struct {
	node.Ignore
	s      *Server
	repair string // the command that heals the member; empty: there is none
}

// Failed implements node.Observer.
func (t trouble) Failed(err error) { t.s.fail(err) }

// Damaged implements node.Observer.
func (t trouble) Damaged(file string, _ int64, mended bool) {
	if !mended && t.repair != "" && !values.IsFile(file) { // no value keeps a member from starting
		t.s.log.Warn("if this member exits before the damaged data is rewritten, it will refuse "+
			"to start; in that case, repair it with this command", zap.String("command", t.repair))
	}
}
