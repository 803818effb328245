package stage

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/requests"
	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/film"
)

// jury holds answers and watches to the log while a stage goes on. What is held in each turn (equal
// states, one leader a term, nothing lost) is as in any run. When it judges changes nothing of the
// run.
type jury struct {
	film.Verdict
	// unchecked counts what clients were told since it last judged.
	unchecked int
	// ops and watches are how many of each belong to a cluster before a restore.
	ops, watches int
	excuse       string

	// All maps are looked up, never ranged.
	queued    map[string]bool                      // keys in locks and elections
	logs      map[string][]linearizability.Applied // by backup: the log when it was taken
	inherited map[*pb.InternalRaftRequest]bool     // what restored backups held
}

func newJury() jury {
	return jury{queued: map[string]bool{}, logs: map[string][]linearizability.Applied{},
		inherited: map[*pb.InternalRaftRequest]bool{}}
}

// judgedAfter is the part by which the log grows before it is judged again: each time takes as long
// as the log is.
const judgedAfter = 200

func (s *Stage) verdict() film.Verdict {
	j := &s.jury
	if j.unchecked > len(s.run.Checks.Log)/judgedAfter {
		s.judge()
	}
	if j.unchecked == 0 {
		j.Checked = film.TimeOf(s.Now())
	}
	if f := s.run.Failure; f != nil && j.Broken == nil {
		j.finds(film.TimeOf(f.At), f.Promise, f.Story)
		if f.Promise == "equal replicas" && len(f.Members) > 0 {
			j.Broken.Diverged = s.run.NameOf(port.MemberID(f.Members[0]))
		}
	}
	return j.Verdict
}

func (s *Stage) judge() {
	r, j := s.run, &s.jury
	if j.unchecked = 0; j.Broken != nil || r.Failure != nil {
		return
	}
	c, history := r.Checks, r.Clients.History[j.ops:]
	v := requests.CheckWitnessServing(c.Log, history, func(in *pb.InternalRaftRequest) bool {
		return j.inherited[in] || client.IsFlood(in) || in.GetLeaseRevoke() != nil || j.inAQueue(in)
	})
	if v == nil {
		truth := c.Truth()
		v = watches.Check(truth, r.Clients.Watches[j.watches:])
	}
	if v != nil {
		j.finds(shownAt(v, history, s.Now()), v.Promise, r.Named(v.Story))
	}
}

// inAQueue says whether a member may have made a request for a lock or an election that a client
// has asked for.
func (j *jury) inAQueue(in *pb.InternalRaftRequest) bool {
	if compares := in.GetTxn().GetCompare(); len(compares) == 1 {
		return j.queued[string(compares[0].GetKey())]
	}
	return j.queued[string(in.GetDeleteRange().GetKey())]
}

// shownAt is when a violation came to light: with the last answer that it is about.
func shownAt(v *linearizability.Violation, history linearizability.History, now time.Duration) film.Time {
	var last uint64
	for _, op := range v.Ops {
		last = max(last, history[op].Return)
	}
	if last == 0 || last > uint64(now) {
		return film.TimeOf(now)
	}
	return film.TimeOf(time.Duration(last))
}

func (j *jury) finds(at film.Time, promise, story string) {
	if j.Broken == nil {
		j.Broken = &film.Broken{At: at, Promise: promise, Story: story, Excuse: j.excuse}
	}
}
