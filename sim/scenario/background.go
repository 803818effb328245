package scenario

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

const invariantBackground = "background work resumes after the faults"

// frequent is the longest interval of a periodic task that a run waits for.
const frequent = 5 * time.Second

// BackgroundWork gives the processes that have been through the faults new work for each background
// task, and waits until it is done.
func BackgroundWork(r *Run) {
	if !r.begin(true) {
		return
	}
	c, config := r.Clients.Add(), &r.Setup.Node
	c.At = shuffled(r.Voters(), c.Rand)[0]
	first, hashRequests := r.Checks.Next, 0
	r.On.Sent.Add(func(m cluster.Message) {
		if wire.MessageKind(m.Payload) == "hash" {
			hashRequests++
		}
	})
	scrubLane, scrubs := slices.Index(cluster.Lanes, "ScrubLane"), map[*cluster.Replica]uint64{}
	for _, s := range r.Present() {
		scrubs[s] = s.Host.JobsDone(scrubLane)
	}
	r.persist(c, &pb.LeaseGrantRequest{TTL: 1, ID: backgroundLease})
	writeUntilSnapshotIsDue(r, c)
	awaitAutoCompaction(r, c.Seen)
	revision := c.Seen
	if !r.persist(c, &pb.CompactionRequest{Revision: revision}) {
		revision = -1 // an auto-compaction was faster
	}

	awaitSnapshots(r, first)
	awaitEach(r, "the compaction", func(p *cluster.Process) bool {
		return p.Member.CompactedTo() >= revision
	})
	awaitEach(r, "its garbage collection", func(p *cluster.Process) bool {
		return r.Checks.ExcessSpace(p.Replica) == ""
	})
	awaitEach(r, "a lease's expiry", func(p *cluster.Process) bool {
		v := p.Member.AcquireView()
		defer v.Release()
		_, exists := v.Lease(backgroundLease)
		return !exists
	})
	awaitEach(r, "a scrub", func(p *cluster.Process) bool {
		return config.ScrubInterval == 0 || config.ScrubInterval > frequent ||
			p.Replica.Host.JobsDone(scrubLane) != scrubs[p.Replica]
	})
	awaitEach(r, "a hash check", func(p *cluster.Process) bool {
		return config.CompareInterval > frequent || len(r.Voters()) == 1 || hashRequests > 0
	})
	if hasBackups(r) {
		awaitUpload(r)
	}
}

const backgroundLease = 0xb6_0000_0001

// maxCountedEntries is the highest snapshot count that a run reaches by writes.
const maxCountedEntries = 40

// writeUntilSnapshotIsDue writes one entry after the other. If that takes too many, or the quota
// refuses one, it defragments the members instead.
func writeUntilSnapshotIsDue(r *Run, c *client.Client) {
	entries := r.Setup.Node.SnapshotEntries
	few := entries > 0 && entries <= maxCountedEntries
	if !few {
		entries = 3
	}
	for i := range entries {
		value := fmt.Appendf(nil, "background %d.%d%60s", c.ID, i, "")
		few = r.persist(c, &pb.PutRequest{Key: []byte(client.AuditKey), Value: value}) && few
	}
	// A follower that lags would otherwise take its snapshot before these entries.
	last := r.Checks.Next - 1
	awaitEach(r, "the new entries", func(p *cluster.Process) bool {
		return few || p.Member.Status().Applied >= last
	})
	for _, s := range r.Present() {
		if p := s.Process; p != nil && !few {
			s.Host.Do(r.Setup.Ticks(3), world.Request, p.Member.ReleaseSpace)
		}
	}
}

// awaitSnapshots waits until each member has a snapshot of the entry first. The count of entries
// guarantees one only while snapshots are small, so a member with a larger one is defragmented.
func awaitSnapshots(r *Run, first uint64) {
	config := &r.Setup.Node
	small := min(int64(cmp.Or(config.Limits.SmallSnapshotBytes, 256<<10)),
		int64(config.SnapshotEntries)*8<<10)
	defragmented := map[*cluster.Process]bool{}
	awaitEach(r, "a snapshot", func(p *cluster.Process) bool {
		status := p.Member.Status()
		if status.SnapshotIndex >= first {
			return true
		}
		counted := config.SnapshotEntries > 0 && config.SnapshotEntries <= maxCountedEntries
		if counted && !defragmented[p] && status.Applied >= first &&
			p.Member.FileAccounting().SnapshotBytes > small {
			defragmented[p] = true
			p.Replica.Host.Do(r.Setup.Ticks(3), world.Request, p.Member.ReleaseSpace)
		}
		return false
	})
}

// awaitAutoCompaction waits for the leader to compact the history that its setting does not keep.
func awaitAutoCompaction(r *Run, revision int64) {
	config := &r.Setup.Node
	if keep := config.History; keep.Time == 0 && keep.Revisions == 0 || keep.Time > frequent {
		return
	}
	oldest := r.Checks.CommittedLog().RevisionBefore(revision, config.History.Revisions)
	awaitEach(r, "an auto-compaction", func(p *cluster.Process) bool {
		v := p.Member.AcquireView()
		defer v.Release()
		return max(v.CompactRevision(), 0) >= oldest
	})
}

// awaitEach waits until some work is done at each member.
func awaitEach(r *Run, work string, done func(*cluster.Process) bool) {
	deadline := r.World.Now() + idleTimeout
	for _, s := range r.Present() {
		for r.Failure == nil && (s.Process == nil || !done(s.Process)) {
			if r.World.Now() > deadline {
				r.Failf(invariantBackground, "after %v, %s still waits for %s", idleTimeout, s.Name, work)
			}
			r.sleep(r.Setup.Ticks(2))
		}
	}
}
