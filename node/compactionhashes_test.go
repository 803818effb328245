package node

import (
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/integrity"
)

// Each member remembers what the last ten revisions hashed to before the history was compacted to them, and holds no view for that any longer than it takes.
func TestPointHashes_TheLastTenAreRemembered(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.leader()
	var want []integrity.CompactionHash
	for i := range integrity.MaxCompactionHashes + 2 {
		l.apply(put(fmt.Sprint("k", i%5), 0))
		l.apply(put("other", 0))
		at := l.member.machine.Revision() - 1
		v := l.member.AcquireView()
		hash, compacted, err := v.HashKV(at)
		v.Release()
		if err != nil {
			t.Fatal(err)
		}
		want = append(want,
			integrity.CompactionHash{Revision: at, Compacted: compacted, Hash: hash})
		l.apply(compact(at, false))
		c.until("all have hashed it", func() bool {
			for _, s := range c.members {
				status := s.member.Status()
				if got, known := status.CompactionHash(at); !known || got != want[i] {
					return false
				}
			}
			return true
		})
	}
	for _, s := range c.members {
		status := s.member.Status()
		for i, p := range want {
			if got, known := status.CompactionHash(p.Revision); known != (i >= 2) ||
				known && got != p {
				t.Errorf("member %d has %v, %t for %v", s.id, got, known, p)
			}
		}
		if status.PinnedViews != 0 {
			t.Errorf("member %d holds %d views", s.id, status.PinnedViews)
		}
	}
}

// The hash is the only work of a compaction that grows with the store.
func TestPointHashes_ALargeStoreIsHashedOnlyForTheCheck(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, interval := range []time.Duration{0, time.Second} {
		c := newSeats(t, 2, func(*core.Config) {})
		c.testMember(2).open() // the leader's setting counts for it
		c.config.CompareHistory = interval
		c.testMember(1).open()
		l := c.elect(1).raised()
		l.putK("v")
		l.compactsAll()
		c.run(5 * time.Second)
		txn := &pb.TxnRequest{}
		for i := range integrity.MaxHashedKeys + 1 {
			op := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: fmt.Append(nil, i)}}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: op})
			if i%5000 == 0 {
				l.apply(&pb.InternalRaftRequest{Txn: txn})
				txn = &pb.TxnRequest{}
			}
		}
		at := l.member.machine.Revision()
		l.turn(func() {
			if interval == 0 { // of two compactions in one turn, the last counts
				l.member.Propose(core.Priority{}, compact(at-1, false), func(core.Applied, error) {})
			}
			l.member.Propose(core.Priority{}, compact(at, false), func(core.Applied, error) {})
		})
		c.run(time.Second)
		for _, s := range c.members {
			status := s.member.Status()
			_, hashed := status.CompactionHash(at)
			if hashed != (interval > 0) || (status.UnhashedRevision == at) == hashed {
				t.Errorf("member %d, interval %v: hashed %t, skipped %d", s.id, interval, hashed,
					status.UnhashedRevision)
			}
		}
	}
}
