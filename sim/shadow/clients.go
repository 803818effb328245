package shadow

import (
	"bytes"
	"cmp"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine"
)

// history is what clients have seen at both clusters. Revisions are its order. So it is
// linearizable if no answer has a lower one than an answer that came before its request, each
// revision is one write's, and a read finds the last write of its key up to its own.
type history struct {
	highest int64
	// writes are the acknowledged puts of the registers, by revision; last is the newest of each key.
	writes map[int64]string
	last   map[string]int64
	values int
	// anchor is a revision from which on there are keys.
	anchor int64
	// afterwards counts the answers of the promoted cluster.
	afterwards int
	// holds is until when each holder may take the lock for its own.
	holds [3]time.Duration
}

const promiseLinear = "one linearizable history across a promotion"

func (p *pair) startClients() {
	p.writes, p.last = map[int64]string{}, map[string]int64{}
	for range 3 {
		p.register()
	}
	for i := range p.holds {
		p.acquire(i)
	}
	p.churn()
}

// anywhere draws a member of either cluster, mostly of the one that takes writes.
func (p *pair) anywhere(elsewhere int) *cluster.Seat {
	if (p.newest.Phase == statemachine.Promoted) != p.chance.Permille(elsewhere) {
		return p.anyOf(p.shadow)
	}
	return p.anyOf(p.source)
}

// pause is the longest that a client makes between two requests.
func (p *pair) pause() time.Duration {
	if p.healed && p.now() > p.restAt && p.newest.Phase.Follows() {
		return 8 * time.Second
	}
	return 400 * time.Millisecond
}

func (p *pair) value() []byte {
	p.values++
	return append(fmt.Appendf(nil, "%d", p.values),
		bytes.Repeat([]byte{'.'}, p.chance.Intn(3)*p.chance.Intn(200))...)
}

// answered holds an answer to those that had come when its request was made.
func (p *pair) answered(s *cluster.Seat, h *pb.ResponseHeader, least int64) {
	if h.GetRevision() < least {
		p.failf(promiseLinear, "%s answers with revision %d; it must be %d at least", s, h.GetRevision(),
			least)
	}
	p.highest = max(p.highest, h.GetRevision())
	if f := &p.newest; f.Phase == statemachine.Promoted && h.GetRevision() > f.Final &&
		s.Cluster == p.shadow.Cluster {
		if p.afterwards++; h.GetRaftTerm() <= p.term {
			p.failf("a promoted cluster shows a higher term", "%d, after %d", h.GetRaftTerm(), p.term)
		}
	}
}

// register writes or reads one of a few keys, again and again.
func (p *pair) register() {
	key, before := fmt.Sprint("r/", p.chance.Intn(3)), p.highest
	again := func() { p.after(0, p.pause(), p.register) }
	if p.chance.Permille(400) {
		s, value := p.anywhere(150), p.value()
		ask(p, s, &call.Put, &pb.PutRequest{Key: []byte(key), Value: value},
			func(r *pb.PutResponse, err error) {
				if again(); err != nil {
					return
				}
				p.answered(s, r.GetHeader(), before+1)
				revision := r.GetHeader().GetRevision()
				if p.writes[revision] != "" {
					p.failf(promiseLinear, "two writes have revision %d", revision)
				}
				p.writes[revision], p.last[key] = string(value), max(p.last[key], revision)
				p.anchor = cmp.Or(p.anchor, revision)
			})
		return
	}
	s, written := p.anywhere(500), p.last[key]
	ask(p, s, &call.Range, &pb.RangeRequest{Key: []byte(key)}, func(a call.RangeAnswer, err error) {
		if again(); err != nil {
			return
		}
		r := a.Response()
		p.answered(s, r.GetHeader(), before)
		revision, value := int64(0), ""
		if kvs := r.GetKvs(); len(kvs) > 0 {
			revision, value = kvs[0].GetModRevision(), string(kvs[0].GetValue())
		}
		if known := p.writes[revision]; !p.newest.Forced &&
			(revision < written || known != "" && known != value) {
			p.failf(promiseLinear, "%s has %s as of revision %d, and it was written at %d", s, key, revision,
				written)
		}
	})
}

// leaseSeconds is the TTL of a holder's lease.
const leaseSeconds = 4

// acquire has a holder try for the lock, with a new lease.
func (p *pair) acquire(holder int) {
	again := func() { p.after(0, 2*time.Second, func() { p.acquire(holder) }) }
	s, until := p.anywhere(100), p.now()+leaseSeconds*time.Second
	ask(p, s, &call.LeaseGrant, &pb.LeaseGrantRequest{TTL: leaseSeconds},
		func(l *pb.LeaseGrantResponse, err error) {
			if err != nil {
				again()
				return
			}
			key := []byte("lock")
			free := &pb.TxnRequest{Compare: []*pb.Compare{{Key: key, Target: pb.Compare_CREATE,
				TargetUnion: &pb.Compare_CreateRevision{}}}, Success: []*pb.RequestOp{putOp(key, nil, l.GetID())}}
			ask(p, s, &call.Txn, free, func(r *pb.TxnResponse, err error) {
				if err != nil || !r.GetSucceeded() {
					again()
					return
				}
				p.hold(holder, l.GetID(), until, again)
			})
		})
}

// hold notes until when a holder has the lock, and renews its lease for a while, at both clusters.
func (p *pair) hold(holder int, lease int64, until time.Duration, over func()) {
	p.holds[holder] = until
	for other, theirs := range p.holds {
		if other != holder && min(theirs, until) > p.now() && !p.newest.Forced {
			p.failf("one holder of a lock across a promotion", "%d has it until %v, and %d until %v",
				holder, until, other, theirs)
		}
	}
	p.after(100*time.Millisecond, time.Second, func() {
		if p.now() > until+leaseSeconds*time.Second || p.chance.Permille(40) {
			p.holds[holder] = 0
			ask(p, p.anywhere(0), &call.LeaseRevoke, &pb.LeaseRevokeRequest{ID: lease},
				func(*pb.LeaseRevokeResponse, error) { over() })
			return
		}
		sent := p.now()
		ask(p, p.anywhere(200), &call.LeaseKeepAlive, &pb.LeaseKeepAliveRequest{ID: lease},
			func(r *pb.LeaseKeepAliveResponse, err error) {
				if err == nil && r.GetTTL() > 0 {
					until = sent + time.Duration(r.GetTTL())*time.Second
				}
				p.hold(holder, lease, until, over)
			})
	})
}

func putOp(key, value []byte, lease int64) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
		RequestPut: &pb.PutRequest{Key: key, Value: value, Lease: lease}}}
}

// ignore is the end of a call whose answer nobody looks at.
func ignore[R any](R, error) {}

// churn makes what is hard to follow: large revisions, leases without keys, and compactions.
func (p *pair) churn() {
	p.after(0, p.pause(), p.churn)
	s, group := p.anywhere(50), fmt.Sprint("g/", p.chance.Intn(4))
	lease := 1 + int64(p.chance.Intn(4))
	switch p.chance.Weighted([]int{8, 2, 2, 1, 2, 1}) {
	case 0:
		many := &pb.TxnRequest{}
		for i := range 1 + p.chance.Intn(8) {
			key := fmt.Appendf(nil, "%s/%d.%d", group, i, p.chance.Intn(3))
			many.Success = append(many.Success, putOp(key, p.value(), lease*int64(p.chance.Intn(8)/7)))
		}
		ask(p, s, &call.Txn, many, ignore)
	case 1:
		ask(p, s, &call.DeleteRange, &pb.DeleteRangeRequest{Key: []byte(group),
			RangeEnd: []byte(group + "0")}, ignore)
	case 2:
		ask(p, s, &call.LeaseGrant, &pb.LeaseGrantRequest{ID: lease, TTL: p.chance.Between(2, 60)},
			ignore)
	case 3:
		ask(p, s, &call.LeaseRevoke, &pb.LeaseRevokeRequest{ID: lease}, ignore)
	case 4:
		to := p.own.revision
		if p.reckless || p.newest.Phase <= statemachine.Copying &&
			p.newest.Users == (statemachine.UsersMark{}) {
			to = p.theirs.revision
		}
		ask(p, s, &call.Compact, &pb.CompactionRequest{Revision: to - int64(p.chance.Intn(3))}, ignore)
	case 5:
		if !p.commanded {
			p.changeUsers()
		}
	}
}
