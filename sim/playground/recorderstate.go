package playground

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/playground/recording"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// recordChanges records the state changes of the last event.
func (r *recorder) recordChanges() {
	for _, s := range r.run.Replicas {
		previous, known := r.members[s]
		if known && !r.allDirty && r.run.World.Acting() != s.Host && previous.Process == processState(s) {
			continue
		}
		if current := memberState(s, previous); current != previous {
			r.members[s] = current
			r.record(recording.Event{Kind: recording.State, Who: s.Name, Member: new(current)})
		}
	}
	if r.allDirty || r.leasesDirty {
		if current := r.allLeases(); !reflect.DeepEqual(current, r.leases) {
			r.leases = current
			r.record(recording.Event{Kind: recording.Leases, Leases: current})
		}
	}
	r.allDirty = false
	r.leasesDirty = false
}

// processState returns recording.Member.Process.
func processState(s *cluster.Replica) string {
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

// memberState returns a member's current state, given its previous one.
func memberState(s *cluster.Replica, previous recording.Member) recording.Member {
	m := previous
	switch {
	case s.Process != nil:
		status, tail := s.Process.Member.Status(), s.Process.Member.LogTail()
		m = recording.Member{Role: status.Role.String(), Term: status.Term,
			Commit:  status.Committed,
			Applied: status.Applied, Waiting: status.PendingProposals + status.PendingReads,
			Last: tail.Last, Durable: tail.Durable, Terms: tail.Terms, Unsynced: tail.UnsyncedBytes,
			Snapshot: status.SnapshotIndex}
		if status.Learner {
			m.Role = "learner"
		}
	case s.Reverted != nil:
		m = recording.Member{}
	default:
		m.Waiting = 0
		m.Unsynced = 0
	}
	m.Process, m.Disk, m.Cut, m.Drift = processState(s), diskFaults(s), "", s.Host.Drift()
	m.Ahead = previous.Ahead + recording.TimeOf(s.Cluster.World.Now())*recording.Time(previous.Drift-m.Drift)/1_000_000
	for _, o := range s.Cluster.Replicas {
		if s.Cluster.World.Net().Blocked(s.Host, o.Host) {
			m.Cut = strings.TrimSpace(m.Cut + " " + o.Name)
		}
	}
	return m
}

func diskFaults(s *cluster.Replica) string {
	var all []string
	for _, f := range []struct {
		name   string
		active bool
	}{
		{"slow", s.Host.Slowness() != 100}, {"full", s.Host.Disk("wal").Bounded()},
		{"damaged", check.Defective(s)}, {"wiped", s.Reverted != nil},
	} {
		if f.active {
			all = append(all, f.name)
		}
	}
	return strings.Join(all, " ")
}

// maxLeases limits the leases in an event, and the keys of each.
const maxLeases = 12

func (r *recorder) allLeases() (all []recording.Lease) {
	var mostApplied *cluster.Replica
	for _, s := range r.run.Replicas {
		if s.Process != nil && (mostApplied == nil || r.members[s].Applied > r.members[mostApplied].Applied) {
			mostApplied = s
		}
	}
	if mostApplied == nil {
		return nil
	}
	v := mostApplied.Process.Member.AcquireView()
	defer v.Release()
	v.Leases(func(l logentry.Lease) bool {
		all = append(all, r.describeLease(v, l))
		return len(all) < maxLeases
	})
	return all
}

func (r *recorder) describeLease(v *statemachine.View, l logentry.Lease) recording.Lease {
	lease := recording.Lease{ID: fmt.Sprintf("%016x", l.ID), Owner: r.leaseOwners[l.ID], TTL: l.TTL}
	keys := v.LeaseKeys(l.ID)
	for _, key := range keys[:min(len(keys), maxLeases)] {
		name, isLockKey := strings.CutSuffix(string(key), fmt.Sprintf("/%x", l.ID))
		if !isLockKey {
			lease.Keys = append(lease.Keys, name)
		} else if found, err := v.Range(&pb.RangeRequest{Key: key, KeysOnly: true}); err == nil {
			lease.Lock, lease.Place = name, found.KeyValue(0).GetCreateRevision()
		}
	}
	if leader := r.run.Leader(); leader != nil {
		for _, deadline := range leader.Process.Member.LeaseDeadlines() {
			if deadline.ID == l.ID {
				remaining := deadline.At.Sub(leader.Host.Clock().Now()) / time.Duration(1_000_000+leader.Host.Drift())
				lease.Ends = recording.TimeOf((r.run.World.Now() + remaining*1_000_000).Round(100 * time.Millisecond))
			}
		}
	}
	return lease
}
