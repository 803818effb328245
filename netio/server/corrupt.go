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
	_ = s.peers.Close(cancelledContext()) // what is on its way is of no use
	s.apiServer.Unready()
	s.descriptors.Clients.CloseAll()
}

// fail ends the member.
func (s *Server) fail(err error) { s.driver.Fail(s.handleFailure(err)) }

// handleFailure is told why the member can't go on, and returns what to tell the operator.
func (s *Server) handleFailure(err error) error {
	if !errors.Is(err, node.ErrDiffers) {
		s.recordFailure(err)
		return s.startup.Ended(err)
	}
	s.metadataMu.Lock()
	defer s.metadataMu.Unlock()
	recordErr := s.dir.Astray() // another's directory may lie there
	if recordErr == nil {
		recordErr = s.startup.NoteCorrupt(s.self, err)
	}
	if recordErr != nil {
		s.log.Warn("failed to record that this member is corrupt; the next start will not detect it", zap.Error(recordErr))
	}
	return s.startup.WaysOn(err)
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
		err = s.startup.RecordFailure(failure)
	}
	if err != nil {
		s.log.Error("failed to record why this member must not start again; disable its automatic "+
			"restart", zap.Error(err))
	}
}

// failureObserver listens for what goes wrong in the member.
type failureObserver struct {
	node.Ignore
	s             *Server
	repairCommand string // the command that heals the member; empty: there is none
}

// Failed implements node.Observer.
func (t failureObserver) Failed(err error) { t.s.fail(err) }

// Damaged implements node.Observer.
func (t failureObserver) Damaged(file string, _ int64, repaired bool) {
	if !repaired && t.repairCommand != "" && !values.IsFile(file) { // no value keeps a member from starting
		t.s.log.Warn("if this member exits before the damaged data is rewritten, it will refuse "+
			"to start; in that case, repair it with this command", zap.String("command", t.repairCommand))
	}
}
