package server

import (
	"context"
	"fmt"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// What running members do for one whose data is damaged or lost (--repair-from-peers), and what it
// does itself once it runs. node/boot has the rest.

// replace replaces another member that asks for it. The answer is empty, or says why not.
func (s *Server) replace(ctx context.Context, old port.MemberID, card []byte) []byte {
	err := s.replaceMember(ctx, old, card)
	s.log.Info("a member that lost its data requested a replacement", zap.String("old-member-id", id(old)), zap.Error(err))
	if err != nil {
		return []byte(err.Error())
	}
	return nil
}

func (s *Server) replaceMember(ctx context.Context, old port.MemberID, card []byte) error {
	w, err := boot.DecodeWish(card)
	switch {
	case err != nil:
		return err
	case !s.progress.open.Load():
		return fmt.Errorf("this member is still starting; %w", call.ErrUntouched)
	case old == s.self || s.peers.ConnectedFor(old) > 0:
		return fmt.Errorf("cannot replace member %x while it is running and connected. Check "+
			"whether another process uses a copy of its data directory; %w",
			uint64(old), call.ErrUntouched)
	}
	var result error
	if err := s.driver.Begin(ctx, func(m call.Replica, done func()) func() {
		call.Replace(m, w.Replacement(old, s.config.StrictReconfig), func(err error) {
			result = err
			done()
		})
		return nil
	}); err != nil {
		return err
	}
	return result
}

// finishRepair waits until this member votes, if it was repaired and the old one did.
func (s *Server) finishRepair() {
	votes := func(v *statemachine.View) bool {
		m, there := v.Member(uint64(s.self))
		return there && !m.Learner
	}
	if err := s.start.Finish(s.self, func() bool { return s.await(votes) }); err != nil {
		s.log.Warn("failed to finish the repair of this member", zap.Error(err))
	}
}
