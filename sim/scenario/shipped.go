package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// shipsWithin is how soon after its trouble a bucket has all: uploads that were slow have to end.
const shipsWithin = 2 * time.Minute

// shipping is how the backups stand, as the leader has it; zero without one.
func shipping(r *Run) (s statemachine.Shipping) {
	if l := r.Leader(); l != nil {
		v := l.Process.Member.AcquireView()
		defer v.Release()
		s = v.Shipping()
	}
	return s
}

// hasBackups reports whether the run has a bucket, and a format that can use it.
func hasBackups(r *Run) bool {
	return r.Bucket != nil && r.Leader() != nil &&
		r.Leader().Process.Member.Status().Format >= format.Backups
}

// catchesUp waits until all that was written by now counts as shipped.
func catchesUp(r *Run) bool {
	written := shipping(r).Written
	for end := r.World.Now() + shipsWithin; r.Failure == nil; {
		if s := shipping(r); s.Shipped > 0 && s.Shipped >= written {
			return true
		} else if r.World.Now() > end {
			r.Failf("backups go on", "after %v without trouble they stand at %+v", shipsWithin, s)
		}
		r.sleep(r.Setup.Ticks(1))
	}
	return false
}

// Ships holds a cluster in a calm time to its promises: a write is in the bucket within the
// interval, members say truly how old the rest is, and an idle cluster uploads nothing.
func Ships(r *Run) {
	if !r.begin(hasBackups(r)) || !settles(r) || !catchesUp(r) {
		return
	}
	if slices.Contains(backupFailures(r), "objects_missing") {
		r.Failf(reportsPromise, "objects are reported missing, but none was deleted")
	}
	leaders := r.Counts.Leaders
	writeToShip(r)

	// A survey may come first, and the leader's clock may be slow.
	interval, then := r.Setup.ShipInterval(), shipping(r)
	within := interval + interval/20 + r.Setup.Ticks(4) + 4*world.BucketTakes
	r.sleep(within)
	if r.skipIf(r.Counts.Leaders != leaders || then.History == "", verdict.LeaderChange) {
		return
	}
	if r.Checks.Restorable(then.History) < then.Written {
		r.Failf("backups go on", "entry %d is not in the bucket after %v", then.Written, within)
	}
	if !catchesUp(r) {
		return
	}
	r.sleep(3*interval + time.Second) // a base may be due, and etcd's file
	then, shipped := shipping(r), r.Counts.Shipped
	r.sleep(3*interval + time.Second)
	if shipping(r).Written == then.Written && !then.Behind() && r.Counts.Leaders == leaders {
		idles(r, r.Counts.Shipped-shipped)
	}
}

// writeToShip puts a key, and waits for the response.
func writeToShip(r *Run) {
	r.request(r.Clients.Add(),
		&pb.PutRequest{Key: []byte(client.AuditKey), Value: []byte("ship")}, "a")
}

// idles looks at a cluster in which nothing was written while it has uploaded so many objects.
func idles(r *Run, uploaded uint64) {
	// The last writes may be followed by a base and by etcd's file when their time has come, each
	// with the notes before it.
	if uploaded > 4 {
		r.Failf("an idle cluster uploads nothing", "it has uploaded %d objects", uploaded)
	}
	if l := r.Leader(); l != nil && l.Process.Member.Status().Backup.Unshipped > 0 {
		r.Failf("backups go on", "all is shipped, and %s says %+v", l, l.Process.Member.Status().Backup)
	}
}

// shippedLooks is how many moments of each kind are restored of each span.
const shippedLooks = 2

// ShippedLeads restores moments that the bucket offers, and verifies all of it.
func ShippedLeads(r *Run) {
	if !r.begin(r.Bucket != nil) {
		return
	}
	chance := r.World.Stream("restoring")
	all, _ := archive.List(r.Bucket) // it is well
	for _, catalog := range all {
		from := &offline.Shipped{Bucket: r.Bucket, Catalog: catalog}
		spans := catalog.Spans()
		for i, s := range spans {
			if i > 0 && !mayLoseLog(r, spans[i-1].To.Index, s.From.Index) {
				r.Failf("a gap in the backups has a cause", "the bucket offers %v", spans)
			}
			restores(r, from, offline.Moment{Index: s.To.Index})
			for range shippedLooks {
				index := chance.Between(int64(s.From.Index), int64(s.To.Index))
				restores(r, from, offline.Moment{Index: uint64(index)})
				restores(r, from, offline.Moment{Revision: chance.Between(s.From.Revision, s.To.Revision)})
				if r.WrongClocks && s.From.UnixMs > s.To.UnixMs {
					continue // it offers no time
				}
				ms := chance.Between(s.From.UnixMs, s.To.UnixMs)
				restores(r, from, offline.Moment{Time: time.UnixMilli(ms)})
			}
		}
		found, err := from.Verify(offline.Means{Limits: r.Setup.Node.Limits,
			Scratch: func() (port.File, error) { return world.NewDisk().Create("scratch", 0) }})
		if err != nil || len(found.Bad) > 0 {
			r.Failf(restoresPromise, "history %s does not verify: %v %v", catalog.History, err, found.Bad)
		}
	}
}

const restoresPromise = "each moment that is offered restores"

// namesEntries reports whether a refused restore by time offers entries instead.
func namesEntries(err error) bool {
	var gap *offline.UnreachableError
	return errors.As(err, &gap) && len(gap.Bad) == 0 && gap.Before.Index+gap.After.Index > 0 ||
		strings.Contains(err.Error(), "a member's clock was wrong")
}

// restores compares the state of a moment with the one that the cluster had.
func restores(r *Run, from *offline.Shipped, at offline.Moment) {
	machine, _, err := from.StateAt(at, statemachine.Outside{})
	inexact := verdict.PointInTime.SkipIf(&r.Counts, r.WrongClocks && !at.Time.IsZero(),
		verdict.WrongClock)
	if err != nil && inexact && namesEntries(err) {
		return
	}
	if err != nil {
		r.Failf(restoresPromise, "%v: %v", at, err)
		return
	}
	r.Counts.Restored++
	if !inexact {
		verdict.PointInTime.Pass(&r.Counts)
	}
	index, _ := machine.Applied()
	why := ""
	switch hash, known := r.Checks.States.At(index); {
	case at.Index != 0 && index != at.Index:
		why = "that is another one"
	case at.Revision != 0:
		why = (&sequel{truth: r.Checks.Truth(), owed: at.Revision}).lacks(machine.Publish())
		if machine.Revision() > at.Revision {
			why = fmt.Sprintf("has revision %d", machine.Revision())
		}
	case !known || hash != machine.StateHash():
		why = "the cluster's was another one"
	case !at.Time.IsZero() && !r.WrongClocks: // else any state that there was will do
		timed := index
		for timed > 0 && r.Checks.UnixMs[timed] == 0 { // what has no time counts with the last write
			timed--
		}
		why = cmp.Or(tooLate(r, timed, at.Time),
			tooEarly(r, index, shippedBefore(from.Catalog, at.Time), at.Time))
	}
	if why != "" {
		r.Failf(restoresPromise, "%v gives a state of entry %d, but %s", at, index, why)
	}
}

// shippedBefore is the last entry that a leader had shipped when a time had come. A leader that
// is deposed may not have had all entries of that time.
func shippedBefore(c *archive.Catalog, t time.Time) uint64 {
	all := slices.Concat(c.Bases, c.Logs)
	slices.SortFunc(all, func(a, b archive.Object) int { return cmp.Compare(a.Index, b.Index) })
	return all[slices.IndexFunc(all, func(o archive.Object) bool { return !o.Time().Before(t) })].Index
}

// wipe has the cluster begin empty, with the flags and the bucket of the one before.
func (q *sequel) wipe(r *Run) {
	q.begin(r, r.Setup.Members)
	q.Bucket.Take(r.Bucket)
	q.begun, q.auth = true, false
}

// restoreShipped gives all members the newest state in the bucket.
func (q *sequel) restoreShipped(r *Run) {
	all, _ := archive.List(r.Bucket) // it is well
	history := shipping(r).History
	own := slices.IndexFunc(all, func(c *archive.Catalog) bool { return c.History == history })
	from := &offline.Shipped{Bucket: r.Bucket, Catalog: all[own]}
	q.begin(r, 1+2*q.chance.Intn(2))
	q.Bucket.Take(r.Bucket)
	q.bump = 1_000_000 * int64(q.chance.Intn(2))
	for _, s := range q.Seats {
		how := restorationOf(s, nil, q.Setup.Node.Bootstrap, uint64(q.bump))
		how.State = func(b offline.Beginning) (*statemachine.Machine, error) {
			machine, _, err := from.Begin(offline.Moment{}, b)
			return machine, err
		}
		if err := fault.Offline(s, func() error { return restoreInto(s, how) }); err != nil {
			q.Failf(restoresPromise, "%s: %v", s.Name, err)
		}
	}
}

// mayLoseLog reports whether a leader may have lacked the entries between two indexes before it
// could upload them: after a fault, or as they exceed what it retains.
func mayLoseLog(r *Run, from, to uint64) bool {
	size := 0
	for _, a := range r.Checks.Log {
		if from < a.Index && a.Index <= to {
			size += proto.Size(a.Request)
		}
	}
	return r.Counts.Struck["bucket"]+r.Counts.Installed+r.World.Counts.DefectsMet > 0 ||
		r.Setup.TightDisks || r.World.Counts.DiskFull > 0 || int64(size) > r.Setup.Node.RetainBytes
}
