package check

import (
	"time"

	"github.com/detcd/detcd/statemachine/logentry"
)

// checkDate checks that a batch is dated by its proposer's wall clock, and records that clock's
// error. So the checks of authors stay exact when clocks are wrong.
func (c *Checks) checkDate(index uint64, b *logentry.Proposal) {
	if !c.WrongClocks || b.UnixMs == 0 {
		return
	}
	for _, s := range c.Replicas {
		if uint64(s.Peer.ID) != b.Proposer {
			continue
		}
		date := time.UnixMilli(b.UnixMs).UTC()
		offset, shown := s.ClockErrorAt(date)
		if !shown {
			c.Failf("a batch is dated by its proposer's clock",
				"entry %d has the date %v, which %s's clock has never shown", index, date, s.Name)
		}
		c.ClockError[index] = offset
	}
}
