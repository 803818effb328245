package server

import (
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// This file has the steps of --repair-from-peers that run on a started member. node/boot has the
// rest.

// handleReplace serves a peer's request to be replaced. It returns nil, or the error text.
func (s *instance) handleReplace(ctx context.Context, old port.MemberID, payload []byte) []byte {
	err := s.replaceMember(ctx, old, payload)
	s.log.Info("a member that lost its data requested a replacement", zap.String("old-member-id", formatID(old)), zap.Error(err))
	if err != nil {
		return []byte(err.Error())
	}
	return nil
}

func (s *instance) replaceMember(ctx context.Context, old port.MemberID, payload []byte) error {
	req, err := boot.DecodeReplacementRequest(payload)
	switch {
	case err != nil:
		return err
	case !s.progress.running.Load():
		return errors.New("this member is still starting")
	case old == s.self || s.peers.ConnectedFor(old) > 0:
		return fmt.Errorf("cannot replace member %x while it is running and connected. Check "+
			"whether another process uses a copy of its data directory", uint64(old))
	}
	var result error
	if err := s.driver.Begin(ctx, func(m call.Replica, done func()) func() {
		call.Replace(m, req.Replacement(old), func(err error) {
			result = err
			done()
		})
		return nil
	}); err != nil {
		return err
	}
	return result
}

// finishRepair waits until a repaired member is a voter, if its predecessor was one.
func (s *instance) finishRepair() {
	isVoter := func(v *statemachine.View) bool {
		m, ok := v.Member(uint64(s.self))
		return ok && !m.Learner
	}
	if err := s.startup.Finish(s.self, func() bool { return s.await(isVoter) }); err != nil {
		s.log.Warn("failed to finish the repair of this member", zap.Error(err))
	}
}
