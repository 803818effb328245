package request

import (
	"errors"
	"fmt"
	"maps"

	"github.com/detcd/detcd/statemachine/logentry"
)

// CheckConsistency compares the count of revocations with the unapplied batches, after a turn.
func (a *Appender) CheckConsistency() error {
	revoking := map[int64]int{}
	for _, leases := range a.unapplied { // the order does not matter
		for _, id := range leases {
			revoking[id]++
		}
	}
	_, changeInLog := a.unapplied[a.confChanges.inLog]
	switch {
	case !maps.Equal(revoking, a.revoking):
		return fmt.Errorf("it counts the revocations %v, and its log has %v", a.revoking, revoking)
	case !a.env.IsLeader() && len(a.unapplied)+len(a.confChanges.queued) > 0:
		return errors.New("it tracks appended batches, but does not lead")
	case a.confChanges.inLog != (logentry.Origin{}) && !changeInLog:
		return errors.New("it waits for a membership change that is not in its log")
	}
	return nil
}

// CheckConsistency checks that no batch waits for an entry that is applied already, after a turn.
func (p *Proposals) CheckConsistency() error {
	for b := range p.window.All {
		// A membership change also waits for the fsync of its commit.
		waits := p.window.Find(b.Number()) != nil &&
			len(b.Requests()) > 0 && b.Requests()[0].Payload.change == nil
		if waits && p.env.Machine().Seen(uint64(p.env.ID()), p.env.Incarnation(), b.Number()) {
			return fmt.Errorf("its batch %d is applied, but has no response", b.Number())
		}
	}
	return p.window.CheckConsistency()
}

// CheckConsistency checks that no read waits for an entry that is applied already, after a turn.
func (r *Reads) CheckConsistency() error {
	applied, _ := r.env.Machine().Applied()
	for b := range r.window.Parked {
		if b.State.index <= applied {
			return fmt.Errorf("a read waits for entry %d, and %d is applied", b.State.index, applied)
		}
	}
	return r.window.CheckConsistency()
}
