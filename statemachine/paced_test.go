package statemachine

import (
	"fmt"
	"slices"
	"testing"

	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// pollCounter cancels a read at its last poll.
type pollCounter struct{ polls, last int }

func (*pollCounter) Holds(int64) {}

func (p *pollCounter) Continue() bool {
	p.polls++
	return p.polls != p.last
}

// Each read polls in proportion to its work. Cancelled at any poll, it fails: a partial result must
// not pass for a complete one.
func TestPaced_EveryLongReadCanBeCancelled(t *testing.T) {
	const keys = 64
	var writes []*pb.InternalRaftRequest
	for i := range keys {
		for _, prefix := range []string{"deleted", "k"} {
			put := &pb.PutRequest{Key: fmt.Append(nil, prefix, i*37%keys), Value: []byte{byte(i)}}
			writes = append(writes, &pb.InternalRaftRequest{Put: put})
		}
	}
	from, to, deleted := []byte("k"), []byte("l"), []byte("deleted")
	writes = append(writes,
		&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: deleted, RangeEnd: from}},
		&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: to}},
		&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: keys}})
	m := New()
	m.Apply(1, 1,
		logentry.NewBatch(logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: 1}, writes), false)
	view := m.Publish()
	past := view.Revision() - 1

	type read func(PacedView) error
	list := func(r *pb.RangeRequest) read {
		return func(v PacedView) error {
			_, err := v.Range(r)
			return err
		}
	}
	nested := func(r *pb.TxnRequest) read {
		op := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: r}}
		outer := &pb.TxnRequest{Success: []*pb.RequestOp{op, op}}
		return func(v PacedView) error {
			_, err := v.Txn(outer, func(int64) error { return nil })
			return err
		}
	}
	sorted := func(by pb.RangeRequest_SortTarget) *pb.RangeRequest {
		return &pb.RangeRequest{Key: from, RangeEnd: to, SortTarget: by}
	}
	ranges := func(r *pb.RangeRequest, n int) *pb.TxnRequest {
		op := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
		return &pb.TxnRequest{Success: slices.Repeat([]*pb.RequestOp{op}, n)}
	}
	count := func(from []byte) read {
		return list(&pb.RangeRequest{Key: from, RangeEnd: to, CountOnly: true, Revision: past - 1})
	}
	exist := []*pb.Compare{{Key: from, RangeEnd: to, Result: pb.Compare_GREATER}}
	for name, c := range map[string]struct {
		pollsPerKey int
		read        read
	}{
		"list":            {1, list(sorted(pb.RangeRequest_KEY))},
		"sort":            {4, list(sorted(pb.RangeRequest_MOD))},
		"sort by value":   {4, list(sorted(pb.RangeRequest_VALUE))},
		"count of keys":   {1, count(from)},
		"count of events": {1, count(deleted)},
		"deleted keys":    {1, list(&pb.RangeRequest{Key: deleted, RangeEnd: from, Revision: past})},
		"nested sorts":    {8, nested(ranges(sorted(pb.RangeRequest_VALUE), 1))},
		"nested gets":     {2, nested(ranges(&pb.RangeRequest{Key: to}, keys))},
		"compares":        {2, nested(&pb.TxnRequest{Compare: exist})},
		"filtered part": {1, func(v PacedView) error {
			_, err := v.RangePart(&pb.RangeRequest{Key: from, RangeEnd: to, MaxModRevision: 1}, 1)
			return err
		}},
		"hash": {3, func(v PacedView) error {
			_, _, err := v.HashKV(0)
			return err
		}},
		"estimate of a write": {4, func(v PacedView) error {
			_, err := v.EstimateMemory(
				&pb.InternalRaftRequest{Txn: ranges(sorted(pb.RangeRequest_MOD), 1)})
			return err
		}},
	} {
		var whole pollCounter
		err := c.read(view.Paced(&mvcc.Pacer{Poller: &whole}))
		if err != nil || whole.polls < c.pollsPerKey*keys {
			t.Errorf("%s: %d polls, error %v", name, whole.polls, err)
		}
		for last := 1; last <= whole.polls; last++ {
			pacer := &mvcc.Pacer{Poller: &pollCounter{last: last}}
			if err := c.read(view.Paced(pacer)); err == nil || err != pacer.Err() {
				t.Fatalf("%s: cancelled at poll %d, it returns %v", name, last, err)
			}
		}
	}
}

// peakMemory records the most memory that a read has reported before a poll.
type peakMemory struct{ reported, polled int64 }

func (p *peakMemory) Holds(bytes int64) { p.reported = max(p.reported, bytes) }

func (p *peakMemory) Continue() bool {
	p.polled = p.reported
	return true
}

// Lists that a transaction has dropped do not count.
func TestPaced_AReadReportsItsLists(t *testing.T) {
	const keys, listBytes = 5000, 5000 * 8
	var writes []*pb.InternalRaftRequest
	for i := range keys {
		put := &pb.PutRequest{Key: fmt.Append(nil, "k", i)}
		writes = append(writes, &pb.InternalRaftRequest{Put: put})
	}
	m := New()
	m.Apply(1, 1,
		logentry.NewBatch(logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: 1}, writes), false)
	view := m.Publish()
	const ranges = 5
	for by, lists := range map[pb.RangeRequest_SortTarget]int64{
		pb.RangeRequest_MOD: 2, pb.RangeRequest_VALUE: ranges + 2,
	} {
		r := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), Limit: 2,
			SortTarget: by, SortOrder: pb.RangeRequest_DESCEND}
		op := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
		txn := &pb.TxnRequest{Success: slices.Repeat([]*pb.RequestOp{op}, ranges)}
		var peak peakMemory
		_, err := view.Paced(&mvcc.Pacer{Poller: &peak}).Txn(txn, func(int64) error { return nil })
		if err != nil || peak.polled/listBytes != lists {
			t.Errorf("sorts by %v report %d bytes, want %d lists; error %v",
				by, peak.polled, lists, err)
		}
	}
}
