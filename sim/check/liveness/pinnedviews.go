package liveness

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine"
)

const (
	invariantReader = "a reader of compacted versions ends only for a shortage"
	invariantPins   = "a reader of compacted versions stops no writes"
	invariantShort  = "a lasting memory shortage raises the alarm"
)

// memoryLimit is the limit of a monitored member in bytes, or 0 if it has none.
type memoryLimit int64

// checkPins lets a reader keep compacted versions at one member of an idle cluster, and then lowers
// that member's memory limit in two steps. At so small a size, the state may take 38 % of it.
func checkPins(c *client.Clients, rng *prng.Source) {
	const noticedWithin, alarmWithin = time.Second, 15 * time.Second
	s := c.Replicas[rng.Intn(len(c.Replicas))]
	member, limit := s.Process.Member, cluster.Local[memoryLimit](s)
	view := member.AcquireView()
	defer func() {
		*limit = 0
		if view != nil {
			view.Release()
		}
	}()
	c.Story.Highlight("a slow reader at %s keeps compacted versions", s.Name)
	if !pinMostMemory(c, s, rng) {
		return
	}
	within := func(d time.Duration, happens func() bool) bool {
		return c.Advance(c.World.Now()+d, happens)
	}
	mustEnd := func() bool { return endsReader(s, view) }
	alarmed := func() bool { return member.Status().NeedsSpaceAlarm }
	used := member.Status().Memory

	*limit = memoryLimit(used * 100 / 30)
	if within(noticedWithin, mustEnd) {
		c.Failf(invariantReader, "%s ends it with %d of %d bytes in use", s.Name, used, *limit)
		return
	}
	*limit = memoryLimit(used * 100 / 41)
	c.Story.Highlight("%s is short of memory", s.Name)
	if !within(noticedWithin, mustEnd) {
		c.Failf(invariantPins, "%s keeps it with %d of %d bytes in use", s.Name, used, *limit)
		return
	}
	skips.PinnedVersions.Pass(&c.Counts)
	if rng.Permille(300) {
		c.Story.Highlight("the reader hangs")
		if !within(alarmWithin, alarmed) {
			c.Failf(invariantShort, "%s still takes writes after %v", s.Name, alarmWithin)
		}
		return
	}
	within(rng.Duration(0, 2*time.Second), alarmed)
	if !alarmed() {
		view.Release()
		view = nil
	}
	if alarmed() || within(alarmWithin, alarmed) {
		c.Failf(invariantPins, "%s stops writes, although the reader's end frees enough", s.Name)
	}
}

func endsReader(s *cluster.Replica, view *statemachine.View) bool {
	return max(view.CompactRevision(), 0) < s.Process.Member.Status().UnpinBelow
}

// pinMostMemory updates a key and compacts it, until old versions take five times as much of a
// member's memory as the rest of its state and the WAL since its snapshot. It may give up.
func pinMostMemory(c *client.Clients, s *cluster.Replica, rng *prng.Source) bool {
	const valueBytes, entryBytes, writes = 1500, 1700, 250
	before := s.Process.Member.Status().Memory
	writer := c.Add()
	writer.At = s
	for range writes {
		value := make([]byte, valueBytes)
		rng.Read(value)
		if !sendAndWait(c, writer, &pb.PutRequest{Key: []byte("F"), Value: value}) {
			return false
		}
		st := s.Process.Member.Status()
		if st.Memory > 6*(before+int64(st.Applied-st.SnapshotIndex+1)*entryBytes) {
			compacted := sendAndWait(c, writer, &pb.CompactionRequest{Revision: writer.Seen})
			c.Advance(c.World.Now()+time.Second, nil)
			return compacted
		}
	}
	return false
}

// sendAndWait sends a request for the key F, and reports whether it has succeeded.
func sendAndWait(c *client.Clients, writer *client.Client, request proto.Message) (succeeded bool) {
	done := false
	writer.Done = func(ok bool) { done, succeeded = true, ok }
	writer.Send(request)
	c.Advance(c.World.Now()+client.ServeWithin, func() bool { return done })
	return succeeded
}
