package node

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// Each member remembers what the last ten revisions hashed to before the history was compacted to them, and holds no view for that any longer than it takes.
func TestPointHashes_TheLastTenAreRemembered(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.leader()
	var want []PointHash
	for i := range pointsKnown + 2 {
		l.apply(put(fmt.Sprint("k", i%5), 0))
		l.apply(put("other", 0))
		at := l.member.machine.Revision() - 1
		v := l.member.AcquireView()
		hash, compacted, err := v.HashKV(at)
		v.Release()
		if err != nil {
			t.Fatal(err)
		}
		want = append(want, PointHash{at, compacted, hash})
		l.apply(compact(at, false))
		c.until("all have hashed it", func() bool {
			for _, s := range c.seats {
				status := s.member.Status()
				if got, known := status.PointHash(at); !known || got != want[i] {
					return false
				}
			}
			return true
		})
	}
	for _, s := range c.seats {
		status := s.member.Status()
		for i, p := range want {
			if got, known := status.PointHash(p.Revision); known != (i >= 2) || known && got != p {
				t.Errorf("member %d has %v, %t for %v", s.id, got, known, p)
			}
		}
		if status.PinnedViews != 0 {
			t.Errorf("member %d holds %d views", s.id, status.PinnedViews)
		}
	}
}

// A compaction waits at a follower for a value, and a snapshot brings a later one. The value comes in
// the turn of the install. The follower has no view of between the two, and must not guess a hash:
// it would be taken for corrupt.
func TestPointHashes_NoneIsMadeUpForAnInstalledCompaction(t *testing.T) {
	c := newCluster(t, 3, inFiles)
	l, f := c.elect(1).raised(), c.seat(3)
	l.apply(putValue("cold", incompressible(1, 200)))
	for range 5 {
		l.apply(put("k", 0))
	}
	c.run(time.Second)
	values := f.hang(&f.member.ports.ValueLane)
	l.apply(keepValue("cold"))
	l.apply(compact(3, false))
	c.run(5 * hop)
	f.cut = true
	l.apply(compact(5, false))
	l.outpace()

	f.cut = false
	c.until("a snapshot comes", f.member.transfers.receiver.Installing)
	log := f.hang(&f.member.ports.WALLane)
	c.until("it waits for the log", func() bool { return f.member.writer.installing() && len(log.jobs) > 0 })
	if f.member.machine.CompactRevision() > 0 {
		t.Fatal("the first compaction has not waited")
	}
	f.turn(func() {
		for _, lane := range []*hungLane{values, log} {
			jobs := lane.jobs
			lane.jobs, lane.released = nil, true
			for _, job := range jobs {
				job[0]()
				job[1]()
			}
		}
	})
	if f.member.machine.CompactRevision() != 5 {
		t.Fatal("the snapshot is not installed")
	}
	c.run(time.Second)
	for _, h := range f.member.points.known {
		if !slices.Contains(l.member.points.known, h) {
			t.Errorf("the follower remembers %v, the leader %v", h, l.member.points.known)
		}
	}
}
