package scenario

import (
	"cmp"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/workload"
)

// collectTimeout is how soon after the last request all value files must meet the space bound.
const collectTimeout = time.Minute

// IdleSpace checks the space bound of value files on an idle cluster. Half of the runs with value
// files compact first, sometimes after deleting all keys, and sometimes with a crash.
func IdleSpace(r *Run) {
	rng := r.World.Stream("rest")
	if !r.begin(true) {
		return
	}
	defer r.AwaitConvergence()
	if r.Setup.Node.Limits.ValueFileBytes > 0 && rng.Permille(500) {
		compactAll(r, rng.Permille(600))
		if s := r.Present()[rng.Intn(len(r.Present()))]; rng.Permille(300) {
			s.Restart(rng.Permille(500))
		}
		idleWithLowSpace(r)
	}
	for until := r.World.Now() + collectTimeout; r.Failure == nil; r.sleep(time.Second) {
		problem := ""
		for _, s := range r.Present() {
			problem = cmp.Or(problem, r.Checks.ExcessSpace(s))
		}
		if problem == "" {
			return
		}
		if r.World.Now() >= until {
			r.Failf(check.InvariantSpace, "after %v without writes, %s", collectTimeout, problem)
		}
	}
}

// idleWithLowSpace briefly leaves the members little free space while they collect garbage, in half
// of the runs.
func idleWithLowSpace(r *Run) {
	rng := r.World.Stream("cramped rest")
	if r.Failure != nil || !rng.Permille(500) {
		return
	}
	for _, s := range r.Present() {
		if s.Process != nil {
			freeBytes := rng.Between(0, 2*check.StoredBytes(s.Process)+1)
			r.Story.Highlight("%s must collect garbage with %d bytes of free space", s.Name, freeBytes)
			defer r.Effects.FillDisk(s.Host, "snap", freeBytes).Release()
		}
	}
	r.sleep(r.Setup.Ticks(2 * check.CollectTicks))
}

// compactAll compacts the whole revision history, optionally after deleting all keys.
func compactAll(r *Run, deleteKeys bool) {
	c := r.Clients.Add()
	if deleteKeys {
		for _, step := range workload.Clearance(&r.Setup.Mix) {
			r.request(c, step)
		}
	}
	r.request(c, &pb.PutRequest{Key: []byte(client.AuditKey), Value: []byte("the last one")})
	r.request(c, &pb.CompactionRequest{Revision: c.Seen})
	r.AwaitConvergence()
}
