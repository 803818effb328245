package stage

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/film"
	"github.com/detcd/detcd/statemachine"
)

// look films what has changed in the last event.
func (c *camera) look() {
	for _, s := range c.run.Seats {
		was, known := c.members[s]
		if known && !c.everybody && c.run.World.Acting() != s.Host && was.Process == processState(s) {
			continue
		}
		if now := portrait(s, was); now != was {
			c.members[s] = now
			c.record(film.Event{Kind: film.State, Who: s.Name, Member: new(now)})
		}
	}
	if c.everybody || c.anyLease {
		if now := c.allLeases(); !reflect.DeepEqual(now, c.leases) {
			c.leases = now
			c.record(film.Event{Kind: film.Leases, Leases: now})
		}
	}
	c.everybody, c.anyLease = false, false
}

// processState is film.Member.Process.
func processState(s *cluster.Seat) string {
	switch {
	case s.Process == nil && s.Removed:
		return "removed"
	case s.Process == nil:
		return "down"
	case s.Host.Paused():
		return "paused"
	}
	return "up"
}

// portrait is the member as it is now, given how it was.
func portrait(s *cluster.Seat, was film.Member) film.Member {
	m := was
	switch {
	case s.Process != nil:
		status, tail := s.Process.Member.Status(), s.Process.Member.Tail()
		m = film.Member{Role: status.Role.String(), Term: status.Term, Commit: status.Committed,
			Applied: status.Applied, Waiting: status.PendingProposals + status.PendingReads,
			Last: tail.Last, Durable: tail.Durable, Terms: tail.Terms, Unsynced: tail.UnsyncedBytes,
			Snapshot: status.SnapshotIndex}
		if status.Learner {
			m.Role = "learner"
		}
	case s.PutBack != nil:
		m = film.Member{}
	default:
		m.Waiting, m.Unsynced = 0, 0
	}
	m.Process, m.Disk, m.Cut, m.Drift = processState(s), diskTroubles(s), "", s.Host.Drift()
	m.Ahead = was.Ahead + film.TimeOf(s.Cluster.World.Now())*film.Time(was.Drift-m.Drift)/1_000_000
	for _, o := range s.Cluster.Seats {
		if s.Cluster.World.Net().Blocked(s.Host, o.Host) {
			m.Cut = strings.TrimSpace(m.Cut + " " + o.Name)
		}
	}
	return m
}

func diskTroubles(s *cluster.Seat) string {
	var all []string
	for _, trouble := range []struct {
		name string
		is   bool
	}{
		{"slow", s.Host.Slowness() != 100}, {"full", s.Host.Disk("wal").Bounded()},
		{"damaged", check.Defective(s)}, {"wiped", s.PutBack != nil},
	} {
		if trouble.is {
			all = append(all, trouble.name)
		}
	}
	return strings.Join(all, " ")
}

// leasesShown bounds the leases in a film, and the keys of each.
const leasesShown = 12

func (c *camera) allLeases() (all []film.Lease) {
	var furthest *cluster.Seat
	for _, s := range c.run.Seats {
		if s.Process != nil && (furthest == nil || c.members[s].Applied > c.members[furthest].Applied) {
			furthest = s
		}
	}
	if furthest == nil {
		return nil
	}
	v := furthest.Process.Member.AcquireView()
	defer v.Release()
	v.Leases(func(l statemachine.Lease) bool {
		all = append(all, c.lease(v, l))
		return len(all) < leasesShown
	})
	return all
}

func (c *camera) lease(v *statemachine.View, l statemachine.Lease) film.Lease {
	shown := film.Lease{ID: fmt.Sprintf("%016x", l.ID), Owner: c.owners[l.ID], TTL: l.TTL}
	keys := v.LeaseKeys(l.ID)
	for _, key := range keys[:min(len(keys), leasesShown)] {
		name, queues := strings.CutSuffix(string(key), fmt.Sprintf("/%x", l.ID))
		if !queues {
			shown.Keys = append(shown.Keys, name)
		} else if found, err := v.Range(&pb.RangeRequest{Key: key, KeysOnly: true}); err == nil {
			shown.Lock, shown.Place = name, found.KeyValue(0).GetCreateRevision()
		}
	}
	if leader := c.run.Leader(); leader != nil {
		for _, end := range leader.Process.Member.LeaseEnds() {
			if end.ID == l.ID {
				left := end.At.Sub(leader.Host.Clock().Now()) / time.Duration(1_000_000+leader.Host.Drift())
				shown.Ends = film.TimeOf((c.run.World.Now() + left*1_000_000).Round(100 * time.Millisecond))
			}
		}
	}
	return shown
}
