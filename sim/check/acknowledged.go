package check

import (
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine"
)

// InvariantAcknowledged is the promise that all rules against data loss serve. Its check knows only
// requests and responses, so it also holds across cluster histories, whose Raft logs cannot be
// compared. No member confirms a read before a leader has applied an entry of its term. So that
// leader's state is the first in which a client could miss a write.
const InvariantAcknowledged = "a client sees each acknowledged write, or an error"

// ackedWrite is a put or a deletion of [key, end), as its client knows it.
type ackedWrite struct {
	op       int
	key, end []byte
	revision int64
	// exists is set if the key must exist at that revision. A transaction may also delete it.
	exists bool
}

// ackedWrites are the writes that clients have been told of, in that order.
type ackedWrites struct {
	all []ackedWrite
	// read is how many of them a later leader has shown. newest indexes the highest revision: a
	// log that lacks any write lacks that one, so each leader is asked for it again.
	read, newest int
}

func (a *ackedWrites) add(w ackedWrite) {
	a.all = append(a.all, w)
	if w.revision > a.all[a.newest].revision {
		a.newest = len(a.all) - 1
	}
}

// addTxn adds the writes of the branches that a transaction has taken.
func (a *ackedWrites) addTxn(w ackedWrite, request *pb.TxnRequest, response *pb.TxnResponse) {
	ops := request.GetFailure()
	if response.GetSucceeded() {
		ops = request.GetSuccess()
	}
	for i, result := range response.GetResponses()[:min(len(ops), len(response.GetResponses()))] {
		switch op := ops[i].GetRequest().(type) {
		case *pb.RequestOp_RequestPut:
			w.key, w.end = op.RequestPut.GetKey(), nil
			a.add(w)
		case *pb.RequestOp_RequestDeleteRange:
			w.key, w.end = op.RequestDeleteRange.GetKey(), op.RequestDeleteRange.GetRangeEnd()
			a.add(w)
		case *pb.RequestOp_RequestTxn:
			a.addTxn(w, op.RequestTxn, result.GetResponseTxn())
		}
	}
}

// RecordResponse records the writes that a client's successful operation acknowledges.
func (c *Checks) RecordResponse(op int, request, response proto.Message) {
	switch r := response.(type) {
	case *pb.PutResponse:
		c.acked.add(ackedWrite{op: op, key: request.(*pb.PutRequest).GetKey(),
			revision: r.GetHeader().GetRevision(), exists: true})
	case *pb.DeleteRangeResponse:
		q := request.(*pb.DeleteRangeRequest)
		c.acked.add(ackedWrite{op: op, key: q.GetKey(), end: q.GetRangeEnd(),
			revision: r.GetHeader().GetRevision()})
	case *pb.TxnResponse:
		c.acked.addTxn(ackedWrite{op: op, revision: r.GetHeader().GetRevision()},
			request.(*pb.TxnRequest), r)
	}
}

// Inherit makes this cluster answer for the writes of the one from which it was restored, up to the
// revision of the operator's backup.
func (c *Checks) Inherit(from *Checks, revision int64) {
	for _, w := range from.acked.all {
		if !skips.RequestedLoss.If(&from.Counts, w.revision > revision) {
			c.acked.add(w)
		}
	}
}

// AllowLoss lets a second cluster history lack acknowledged writes from now on.
func (c *Checks) AllowLoss(rival *cluster.Cluster, why skips.Exemption) {
	c.lossAllowed[rival] = why
}

// dueWrites are those that a leader must show, as they were acknowledged before its election.
type dueWrites struct {
	writes []ackedWrite
	// count is len(ackedWrites.all) at the election. appliedTerm is that of its last applied entry.
	count       int
	appliedTerm uint64
}

// addAcknowledgedChecks checks the leaders of this cluster, or of a rival on its hosts.
func (c *Checks) addAcknowledgedChecks(history *cluster.Cluster) {
	history.On.Elected.Add(func(p *cluster.Process) {
		if a := &c.acked; len(a.all) > 0 {
			*cluster.Local[dueWrites](p) = dueWrites{count: len(a.all),
				writes: append(slices.Clone(a.all[a.read:]), a.all[a.newest])}
		}
	})
	history.On.Committed.Add(func(p *cluster.Process, e core.LogEntry) {
		cluster.Local[dueWrites](p).appliedTerm = e.Term
	})
	history.On.TurnEnded.Add(func(p *cluster.Process) bool {
		if p.Role == core.Leader && !p.Failed && p.Replica.WrongFrom == 0 {
			if due := cluster.Local[dueWrites](p); due.writes != nil && due.appliedTerm == p.Term {
				c.checkShows(p, due)
			}
		}
		return false
	})
}

func (c *Checks) checkShows(p *cluster.Process, due *dueWrites) {
	v := p.Member.AcquireView()
	defer v.Release()
	writes, history := due.writes, p.Replica.Cluster
	due.writes = nil
	for _, w := range writes {
		reason := w.missingFrom(v)
		if reason == "" {
			continue
		}
		if why, allowed := c.lossAllowed[history]; !skips.Acknowledged.SkipIf(&c.Counts, allowed, why) {
			history.Fail(&cluster.Failure{Invariant: InvariantAcknowledged,
				Subject: observed.Subject{Members: []uint64{uint64(p.Replica.Peer.ID)}},
				Message: fmt.Sprintf("op %d has changed %q at revision %d, but leader %s %s",
					w.op, w.key, w.revision, p.Replica.Name, reason)})
		}
		return
	}
	skips.Acknowledged.Pass(&c.Counts)
	if history == c.Cluster {
		c.acked.read = min(max(c.acked.read, due.count), len(c.acked.all))
	}
}

// missingFrom describes how a state shows that it lacks the write, or returns "". After a
// compaction only an older version of the key can show that.
func (w ackedWrite) missingFrom(v *statemachine.View) string {
	revision := w.revision
	if revision < v.CompactRevision() {
		revision = v.Revision()
	}
	result, err := v.Range(
		&pb.RangeRequest{Key: w.key, RangeEnd: w.end, Revision: revision, KeysOnly: true})
	if err != nil {
		return fmt.Sprintf("is at revision %d, and never had that one: %v", v.Revision(), err)
	}
	kvs := result.Response().GetKvs()
	for _, kv := range kvs {
		if kv.GetModRevision() < w.revision {
			return fmt.Sprintf("has %q of revision %d", kv.GetKey(), kv.GetModRevision())
		}
	}
	if w.exists && revision == w.revision && len(kvs) == 0 {
		return "lacks that key"
	}
	return ""
}
