package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/sim/prng"
)

// In some runs the members keep the past. At their end the state is wound back on each member's disks, to entries, revisions and times. It must be the state that there was.

// pickPast draws how much of the past is kept. Where it is kept by its age, nothing takes from the disks what was written: then all of it must be there.
func (c *Setup) pickPast() {
	s := prng.New(c.Seed, "past 988")
	if !s.Permille(120) {
		return
	}
	if s.Permille(300) {
		c.Node.RetainLog.Bytes = s.Between(20<<10, 500<<10) >> s.Intn(6)
		return
	}
	c.Node.RetainLog.For = s.Duration(5*time.Second, 100*time.Second)
	c.Lag.Rotten, c.TightDisks, c.Infancy, c.Turnover = false, false, false, 0
	for _, name := range []string{"wipe", "old copy", "bad disk", "crammed", "damage", "rot", "unreadable", "misdirect"} {
		delete(c.Faults, name)
	}
}

// calendar is the time of day: that of the run, after an odd beginning.
type calendar struct{ run *Run }

var _ port.Calendar = calendar{}

var calendarBegins = time.Date(2001, 2, 3, 4, 5, 6, 7, time.UTC)

// Date implements port.Calendar.
func (c calendar) Date() time.Time { return calendarBegins.Add(c.run.world.Now()) }

// pastLooks is how many points in time are looked at on each member.
const pastLooks = 12

// pastLeads holds what each member's disks hold of the past to the promise that the state can be wound back to any point of it.
func (r *Run) pastLeads() {
	if r.failure != nil || r.setup.Node.RetainLog == (node.Retained{}) {
		return
	}
	chance := r.world.Stream("winding back")
	for _, s := range r.seats {
		if s.absent || s.lives == 0 || s.now == nil {
			continue
		}
		p := node.Ports{WALDisk: s.host.Disk("wal").Durable(), SnapshotDisk: s.host.Disk("snap").Durable()}
		last := s.now.member.Status().Applied
		for range pastLooks {
			if last == 0 || r.failure != nil {
				break
			}
			r.windBack(s, p, node.Moment{Index: 1 + chance.Below(last)})
			r.windBack(s, p, node.Moment{Time: calendarBegins.Add(chance.Duration(0, r.world.Now()))})
			r.windBack(s, p, node.Moment{Revision: 1 + int64(chance.Below(last))})
		}
	}
}

// windBack winds one member's state back.
func (r *Run) windBack(s *seat, p node.Ports, at node.Moment) {
	wrong := func(format string, args ...any) {
		r.fail(&Failure{Promise: "a state is wound back to what it was", Story: fmt.Sprintf("%s, to %v: ", s.name, at) + fmt.Sprintf(format, args...)})
	}
	machine, err := node.StateAt(node.Config{}, p, at)
	if err != nil {
		if why := r.owed(s, p.SnapshotDisk, at); why != "" {
			wrong("%v; but %s", err, why)
		} else if !errors.Is(err, node.ErrNoMoment) {
			wrong("%v", err)
		}
		return
	}
	r.counts.WoundBack++
	index, _ := machine.Applied()
	switch hash, known := r.checks.replicas.At(index); {
	case at.Index != 0 && index != at.Index:
		wrong("it is that of entry %d", index)
	case at.Revision != 0 && machine.Revision() != at.Revision:
		wrong("it is that of revision %d", machine.Revision())
	case at.Revision == 0 && known && hash != machine.StateHash():
		wrong("after entry %d it was another one", index)
	case !at.Time.IsZero():
		if why := r.otherTime(index, s.now.member.Status().Applied, at.Time); why != "" {
			wrong("it is that of entry %d, but %s", index, why)
		}
	}
}

// otherTime says why an entry is not the last one of a time; empty: it is. An entry that was under
// way then may count or not. last is the last entry that the member has.
func (r *Run) otherTime(index, last uint64, t time.Time) string {
	c := r.checks
	applied := func(i uint64) time.Time { return calendarBegins.Add(time.Duration(c.first[i-1].Time)) }
	proposedBefore := func(i uint64) bool { return c.unixMs[i] > 0 && c.unixMs[i] < t.UnixMilli() }
	if index > 0 && index < c.next && applied(index).After(t) && !proposedBefore(index) {
		return "that was proposed later"
	}
	for i := index + 1; i <= last && applied(i).Before(t); i++ {
		if proposedBefore(i) {
			return fmt.Sprintf("entry %d was applied before", i)
		}
	}
	return ""
}

// owed says why a member's disks must lead back to an entry; empty: they need not.
func (r *Run) owed(s *seat, d port.Disk, at node.Moment) string {
	keep := r.setup.Node.RetainLog.For
	if keep == 0 || at.Index <= s.installed || at.Index == 0 || s.damaged {
		return "" // the past ends where the disk has lost it
	}
	snapshots, err := snapshot.List(d)
	if err != nil || len(snapshots) == 0 {
		return "it has no snapshot yet, and so all of the log"
	}
	if applied := time.Duration(r.checks.first[at.Index-1].Time); r.world.Now()-applied < keep {
		return fmt.Sprintf("that was applied %v ago, and %v are kept", r.world.Now()-applied, keep)
	}
	return ""
}
