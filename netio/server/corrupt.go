package server

import (
	"errors"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/storage/values"
)

// quarantine implements Server.Quarantine.
func (s *instance) quarantine() {
	_ = s.peers.Close(cancelledContext()) // messages in flight are useless
	s.apiServer.SetNotServing()
	s.descriptors.Clients.CloseAll()
}

// fail reports a fatal error through Failed.
func (s *instance) fail(err error) { s.driver.Fail(s.handleFailure(err)) }

// handleFailure records a fatal error for the next start, and returns it with advice for the
// operator.
func (s *instance) handleFailure(err error) error {
	if !errors.Is(err, integrity.ErrDiffers) {
		s.recordFailure(err)
		return s.startup.ExplainHalt(err)
	}
	recordErr := s.dir.FilesMissing() // the path may lead to another member's directory
	if recordErr == nil {
		recordErr = s.startup.WriteCorruptMarker(s.self, err)
	}
	if recordErr != nil {
		s.log.Warn("failed to record that this member is corrupt; the next start will not detect it", zap.Error(recordErr))
	}
	return s.startup.WithAdvice(err)
}

// recordFailure keeps a member whose disk is stale from starting again. Only these errors come from
// peers; after others the disk may hang.
func (s *instance) recordFailure(failure error) {
	if !errors.Is(failure, core.ErrStaleData) && !errors.Is(failure, membership.ErrBootstrapped) &&
		!errors.Is(failure, membership.ErrRemoved) {
		return
	}
	err := s.dir.FilesMissing() // the path may lead to another directory by now
	if err == nil {
		err = s.startup.RecordFailure(failure)
	}
	if err != nil {
		s.log.Error("failed to record why this member must not start again; disable its automatic "+
			"restart", zap.Error(err))
	}
}

// failureObserver handles the member's failures and corrupt files.
type failureObserver struct {
	core.NopObserver
	s             *instance
	repairCommand string // empty if there is none
}

// Failed implements core.Observer.
func (o failureObserver) Failed(err error) { o.s.fail(err) }

// Damaged implements core.Observer.
func (o failureObserver) Damaged(file string, _ int64, repaired bool) {
	// A damaged value file never prevents a start.
	if !repaired && o.repairCommand != "" && !values.IsFile(file) {
		o.s.log.Warn("if this member exits before the damaged data is rewritten, it will refuse "+
			"to start; in that case, repair it with this command", zap.String("command", o.repairCommand))
	}
}
