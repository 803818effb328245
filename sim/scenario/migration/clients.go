package migration

import (
	"bytes"
	"cmp"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine/logentry"
)

// history is the operation history of both clusters, ordered by revision. It is linearizable if no
// response has a lower revision than one that preceded its request, each revision has one write,
// and a read returns its key's last write up to its revision.
type history struct {
	maxRevision int64
	// writes has the acknowledged puts by revision, and lastWrite each key's newest revision.
	writes     map[int64]string
	lastWrite  map[string]int64
	valueCount int
	// firstWrite is the revision of the first acknowledged put, or 0. Keys exist at all later ones.
	firstWrite int64
	// promotedResponses counts the responses of the promoted cluster.
	promotedResponses int
	// lockHeldUntil is when each client must assume that it has lost the lock.
	lockHeldUntil [3]time.Duration
}

const invariantLinearizable = "one linearizable history across a promotion"

func (p *pair) startClients() {
	p.writes = map[int64]string{}
	p.lastWrite = map[string]int64{}
	for range 3 {
		p.runRegisterClient()
	}
	for i := range p.lockHeldUntil {
		p.acquireLock(i)
	}
	p.runChurnClient()
}

// pickEndpoint draws a member of the writable cluster or, with otherPermille, of the other.
func (p *pair) pickEndpoint(otherPermille int) *cluster.Replica {
	if (p.following.Phase == logentry.Promoted) != p.rng.Permille(otherPermille) {
		return p.randomMember(p.shadow)
	}
	return p.randomMember(p.source)
}

// maxPause returns the longest pause between a client's requests.
func (p *pair) maxPause() time.Duration {
	if p.healed && (p.now() > p.slowDownAt || p.isOverloaded()) && p.following.Phase.Follows() {
		return 8 * time.Second
	}
	return 400 * time.Millisecond
}

// isOverloaded reports whether the shadow has a backlog, and commits it one change at a time. On a
// slow disk, clients at full rate would queue more than it can commit within migrationTimeout.
func (p *pair) isOverloaded() bool {
	const oneChangeBytes, maxBacklog = 32, 50
	entryBytes := p.shadow.Setup.Node.Limits.FollowBytes // 0 is production's limit
	return 0 < entryBytes && entryBytes <= oneChangeBytes &&
		p.sourceState.revision-p.shadowState.revision > maxBacklog
}

func (p *pair) nextValue() []byte {
	p.valueCount++
	return append(fmt.Appendf(nil, "%d", p.valueCount),
		bytes.Repeat([]byte{'.'}, p.rng.Intn(3)*p.rng.Intn(200))...)
}

// checkHeader checks a response against those that preceded its request.
func (p *pair) checkHeader(s *cluster.Replica, h *pb.ResponseHeader, minRevision int64) {
	if h.GetRevision() < minRevision {
		p.failf(invariantLinearizable, "%s responds with revision %d, but it must be at least %d", s, h.GetRevision(),
			minRevision)
	}
	p.maxRevision = max(p.maxRevision, h.GetRevision())
	if f := &p.following; f.Phase == logentry.Promoted && h.GetRevision() > f.Final &&
		s.Cluster == p.shadow.Cluster {
		p.promotedResponses++
		if h.GetRaftTerm() <= p.sourceTerm {
			p.failf("a promoted cluster shows a higher term", "%d, after %d", h.GetRaftTerm(), p.sourceTerm)
		}
	}
}

// runRegisterClient repeatedly writes or reads one of a few keys.
func (p *pair) runRegisterClient() {
	key, minRevision := fmt.Sprint("r/", p.rng.Intn(3)), p.maxRevision
	next := func() { p.after(0, p.maxPause(), p.runRegisterClient) }
	if p.rng.Permille(400) {
		s, value := p.pickEndpoint(150), p.nextValue()
		invoke(p, s, &call.Put, &pb.PutRequest{Key: []byte(key), Value: value},
			func(r *pb.PutResponse, err error) {
				next()
				if err != nil {
					return
				}
				p.checkHeader(s, r.GetHeader(), minRevision+1)
				revision := r.GetHeader().GetRevision()
				if p.writes[revision] != "" {
					p.failf(invariantLinearizable, "two writes have revision %d", revision)
				}
				p.writes[revision], p.lastWrite[key] = string(value), max(p.lastWrite[key], revision)
				p.firstWrite = cmp.Or(p.firstWrite, revision)
			})
		return
	}
	s, lastWrite := p.pickEndpoint(500), p.lastWrite[key]
	invoke(p, s, &call.Range, &pb.RangeRequest{Key: []byte(key)}, func(a call.RangeResponse, err error) {
		next()
		if err != nil {
			return
		}
		r := a.Response()
		p.checkHeader(s, r.GetHeader(), minRevision)
		revision, value := int64(0), ""
		if kvs := r.GetKvs(); len(kvs) > 0 {
			revision, value = kvs[0].GetModRevision(), string(kvs[0].GetValue())
		}
		if known := p.writes[revision]; !p.following.Forced &&
			(revision < lastWrite || known != "" && known != value) {
			p.failf(invariantLinearizable, "%s has %s as of revision %d, and it was written at %d", s, key, revision,
				lastWrite)
		}
	})
}

// leaseSeconds is the TTL of a holder's lease.
const leaseSeconds = 4

// acquireLock tries to take the lock with a new lease.
func (p *pair) acquireLock(holder int) {
	retry := func() { p.after(0, 2*time.Second, func() { p.acquireLock(holder) }) }
	s, until := p.pickEndpoint(100), p.now()+leaseSeconds*time.Second
	invoke(p, s, &call.LeaseGrant, &pb.LeaseGrantRequest{TTL: leaseSeconds},
		func(l *pb.LeaseGrantResponse, err error) {
			if err != nil {
				retry()
				return
			}
			key := []byte("lock")
			lockTxn := &pb.TxnRequest{Compare: []*pb.Compare{{Key: key, Target: pb.Compare_CREATE,
				TargetUnion: &pb.Compare_CreateRevision{}}}, Success: []*pb.RequestOp{putOp(key, nil, l.GetID())}}
			invoke(p, s, &call.Txn, lockTxn, func(r *pb.TxnResponse, err error) {
				if err != nil || !r.GetSucceeded() {
					retry()
					return
				}
				p.holdLock(holder, l.GetID(), until, retry)
			})
		})
}

// holdLock checks mutual exclusion, and renews the holder's lease for a while, at both clusters.
func (p *pair) holdLock(holder int, lease int64, until time.Duration, done func()) {
	p.lockHeldUntil[holder] = until
	for other, otherUntil := range p.lockHeldUntil {
		if other != holder && min(otherUntil, until) > p.now() && !p.following.Forced {
			p.failf("one holder of a lock across a promotion", "%d has it until %v, and %d until %v",
				holder, until, other, otherUntil)
		}
	}
	p.after(100*time.Millisecond, time.Second, func() {
		if p.now() > until+leaseSeconds*time.Second || p.rng.Permille(40) {
			p.lockHeldUntil[holder] = 0
			invoke(p, p.pickEndpoint(0), &call.LeaseRevoke, &pb.LeaseRevokeRequest{ID: lease},
				func(*pb.LeaseRevokeResponse, error) { done() })
			return
		}
		sent := p.now()
		invoke(p, p.pickEndpoint(200), &call.LeaseKeepAlive, &pb.LeaseKeepAliveRequest{ID: lease},
			func(r *pb.LeaseKeepAliveResponse, err error) {
				if err == nil && r.GetTTL() > 0 {
					until = sent + time.Duration(r.GetTTL())*time.Second
				}
				p.holdLock(holder, lease, until, done)
			})
	})
}

func putOp(key, value []byte, lease int64) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
		RequestPut: &pb.PutRequest{Key: key, Value: value, Lease: lease}}}
}

// ignore is a callback that discards a response.
func ignore[R any](R, error) {}

// runChurnClient makes changes that are hard to replicate: large revisions, leases without keys,
// and compactions.
func (p *pair) runChurnClient() {
	p.after(0, p.maxPause(), p.runChurnClient)
	s, group := p.pickEndpoint(50), fmt.Sprint("g/", p.rng.Intn(4))
	lease := 1 + int64(p.rng.Intn(4))
	switch p.rng.Weighted([]int{8, 2, 2, 1, 2, 1}) {
	case 0:
		txn := &pb.TxnRequest{}
		for i := range 1 + p.rng.Intn(8) {
			key := fmt.Appendf(nil, "%s/%d.%d", group, i, p.rng.Intn(3))
			txn.Success = append(txn.Success, putOp(key, p.nextValue(), lease*int64(p.rng.Intn(8)/7)))
		}
		invoke(p, s, &call.Txn, txn, ignore)
	case 1:
		invoke(p, s, &call.DeleteRange, &pb.DeleteRangeRequest{Key: []byte(group),
			RangeEnd: []byte(group + "0")}, ignore)
	case 2:
		invoke(p, s, &call.LeaseGrant, &pb.LeaseGrantRequest{ID: lease, TTL: p.rng.Between(2, 60)},
			ignore)
	case 3:
		invoke(p, s, &call.LeaseRevoke, &pb.LeaseRevokeRequest{ID: lease}, ignore)
	case 4:
		to := p.shadowState.revision
		if p.compactsAhead || p.following.Phase <= logentry.Copying &&
			p.following.Users == (logentry.UsersMark{}) {
			to = p.sourceState.revision
		}
		invoke(p, s, &call.Compact, &pb.CompactionRequest{Revision: to - int64(p.rng.Intn(3))}, ignore)
	case 5:
		if !p.commanded {
			p.changeUsers()
		}
	}
}
