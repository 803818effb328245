package scenario

import (
	"cmp"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/workload"
)

// collectWithin is how soon after the last request the bound holds for all files.
const collectWithin = time.Minute

// Rest holds all members to the bound when nobody writes any more. In half of the runs that have
// files, a last compaction comes before, perhaps of a store that was emptied, perhaps with a crash.
func Rest(r *Run) {
	chance := r.World.Stream("rest")
	if !r.begin(true) {
		return
	}
	defer r.awaitAgreement()
	if r.Setup.Node.Limits.ValueFileBytes > 0 && chance.Permille(500) {
		compactsAll(r, chance.Permille(600))
		if s := r.Present()[chance.Intn(len(r.Present()))]; chance.Permille(300) {
			s.Restart(chance.Permille(500))
		}
		restsCramped(r)
	}
	for until := r.World.Now() + collectWithin; r.Failure == nil; r.sleep(time.Second) {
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
			defer r.Effects.FillDisk(s.Host, "snap", spare).Release()
		}
	}
	r.sleep(r.Setup.Ticks(2 * check.CollectTicks))
}

// compactsAll has a client compact all history, after it has deleted all keys if it is to.
func compactsAll(r *Run, deletes bool) {
	c := r.Clients.Add()
	if deletes {
		for _, step := range workload.Clearance(&r.Setup.Mix) {
			r.request(c, step.Message, step.Group)
		}
	}
	r.request(c, &pb.PutRequest{Key: []byte(client.AuditKey), Value: []byte("the last one")}, "a")
	r.request(c, &pb.CompactionRequest{Revision: c.Seen}, "")
	r.awaitAgreement()
}
