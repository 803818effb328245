package scenario

import (
	"cmp"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/workload"
)

// collectWithin is how soon after the last request the bound holds for all files.
const collectWithin = time.Minute

// Rest holds all members to the bound when nobody writes any more. In half of the runs that have
// files, a last compaction comes before, perhaps of a store that was emptied, perhaps with a crash.
func Rest(r *Run) {
	chance := r.World.Stream("rest")
	if r.Failure == nil && r.Setup.Node.Limits.ValueFileBytes > 0 && chance.Permille(500) {
		compactsAll(r, chance.Permille(600))
		if s := r.Present()[chance.Intn(len(r.Present()))]; chance.Permille(300) {
			s.Crash(chance.Permille(500))
			s.StartSoon()
		}
		restsCramped(r)
	}
	for until := r.World.Now() + collectWithin; r.Failure == nil; r.Advance(r.World.Now()+time.Second, nil) {
		wrong := ""
		for _, s := range r.Present() {
			wrong = cmp.Or(wrong, r.Checks.TakesTooMuch(s))
		}
		if wrong == "" {
			return
		}
		if r.World.Now() >= until {
			r.Failf(check.SpacePromise, "after %v of rest, %s", collectWithin, wrong)
		}
	}
}

// restsCramped leaves the members little room beside their snapshots for a while, in half of the
// runs. They have garbage to collect just now.
func restsCramped(r *Run) {
	chance := r.World.Stream("cramped rest")
	if r.Failure != nil || !chance.Permille(500) {
		return
	}
	for _, s := range r.Present() {
		if s.Process != nil {
			spare := chance.Between(0, 2*check.Stored(s.Process)+1)
			r.Story.Highlight("%s must collect garbage with %d bytes of free space", s.Name, spare)
			fault.DisksOf(s).DiskFault = true
			s.Host.Disk("snap").Fill(spare)
		}
	}
	r.Advance(r.World.Now()+r.Setup.Ticks(2*check.CollectTicks), nil)
	fault.RepairAllDisks(r.Faults)
}

// compactsAll has a client compact all history, after it has deleted all keys if it is to.
func compactsAll(r *Run, deletes bool) {
	c := r.Clients.Add()
	c.At = servesNow(r, r.Present()[0])
	ask := func(m proto.Message, group string) { // where one fails, there is less garbage
		over := false
		c.Done = func(bool) { over = true }
		c.Send(m, group)
		r.Advance(r.World.Now()+client.ServeWithin, func() bool { return over })
	}
	if deletes {
		for _, step := range workload.Clearance(&r.Setup.Mix) {
			ask(step.Message, step.Group)
		}
	}
	ask(&pb.PutRequest{Key: []byte(client.AuditKey), Value: []byte("the last one")}, "a")
	ask(&pb.CompactionRequest{Revision: c.Seen}, "")
	r.Advance(r.World.Now()+client.AgreeWithin, func() bool { return agreed(r) })
}
