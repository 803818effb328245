package server

import (
	"errors"

	"go.uber.org/zap"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/values"
)

// Quarantine is for a member that has ended with node.ErrDiffers, in place of Close. It has left its cluster as by a crash. Clients that are connected are sent away, and who comes is sent to the other members. What is
// left are Status, HashKV, health checks and metrics.
func (s *Server) Quarantine() {
	_ = s.peers.Close(expired()) // what is on its way is of no use
	s.door.Unready()
	s.clients.CloseAll()
}

// ended is told why the member can't go on, and returns what to tell the operator.
func (s *Server) ended(self port.MemberID, err error) error {
	if !errors.Is(err, node.ErrDiffers) {
		return s.start.Ended(err)
	}
	s.noting.Lock()
	defer s.noting.Unlock()
	e := s.dir.Astray() // another's directory may lie there
	if e == nil {
		e = s.start.NoteCorrupt(self, err)
	}
	if e != nil {
		s.log.Warn("the next start will not know that the state of this member is corrupt", zap.Error(e))
	}
	return s.start.WaysOn(err)
}

// Damaged implements node.Observer.
func (w *watcher) Damaged(file string, _ int64, mended bool) {
	if mended {
		w.mended.Add(1)
		return
	}
	w.damaged.Add(1)
	if w.repair != "" && !values.IsFile(file) { // no value keeps a member from starting
		w.log.Log(port.Warn, "should this member end before the damaged data is written anew, it will refuse to start; then this command heals it", "command", w.repair)
	}
}
