package raftlog

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/node/core"
)

// CheckConsistency compares the log's positions and sizes with its entries, after a turn.
func (l *Log) CheckConsistency() error {
	s := l.entries
	applied, _ := l.env.Machine().Applied()
	idle := !l.busy && len(l.queue) == 0
	switch {
	case s.floor > s.base.index || s.base.index > l.synced || l.synced > l.durableLast:
		return fmt.Errorf("its log has floor %d, cache base %d, synced %d and durable %d",
			s.floor, s.base.index, l.synced, l.durableLast)
	case s.base.index > applied && !l.Installing():
		return fmt.Errorf("it has evicted entry %d, and applied only %d", s.base.index, applied)
	case idle && (l.synced != l.lastIndex || l.durableLast != l.lastIndex ||
		s.last() != l.lastIndex || l.lastTerm != l.TermOf(l.lastIndex)):
		return fmt.Errorf("its idle log ends at %d of term %d, but has synced %d, durable %d and "+
			"stored %d", l.lastIndex, l.lastTerm, l.synced, l.durableLast, s.last())
	case idle && l.released != (releasedRequests{}):
		return fmt.Errorf("its idle log counts the unsynced writes %+v", l.released)
	case l.env.Role() != core.Leader && len(l.catchUps.readers) > 0:
		return errors.New("it reads its WAL for followers, but does not lead")
	}
	var bytes int64
	for i, e := range s.cache {
		bytes += int64(EntryBytes(e))
		index := e.GetIndex()
		if index != s.base.index+1+uint64(i) || s.terms.of(index) != e.GetTerm() {
			return fmt.Errorf("its log's cache has entry %d at a wrong place or term", index)
		}
	}
	if bytes != int64(s.bytes) {
		return fmt.Errorf("its log's cache counts %d bytes, and has %d", s.bytes, bytes)
	}
	return nil
}
