package statemachine

import (
	"bytes"
	"slices"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/internal/mvcc"
)

// RangeWeight is about how many bytes Range looks at to answer r. It is known at once, by the number
// of keys that there are now and their mean size: so who asks for much can be made to wait first.
func (v *View) RangeWeight(r *pb.RangeRequest) int64 {
	keys := v.keys.ScanCost(r)
	if keys == 0 {
		return 0
	}
	return v.size() / int64(v.Keys()) * keys
}

// Reach says how many stored values a write may bring into memory: for its answer, or as it keeps
// them. It tells by the request's shape alone. ranged: they may be any number.
func Reach(r *pb.InternalRaftRequest) (values int64, ranged bool) {
	values = sumValueReads(r, func(rng *pb.RangeRequest) int64 {
		ranged = ranged || len(rng.GetRangeEnd()) > 0 && rng.GetLimit() != 1
		return 1
	})
	return values, ranged
}

// Weigh is about how much memory these take, in bytes, if the write is applied to this view.
func (v *View) Weigh(r *pb.InternalRaftRequest) int64 {
	puts := newTxnPuts(r.Txn)
	return sumValueReads(r, func(rng *pb.RangeRequest) int64 {
		size, err := v.keys.ResponseBytes(rng)
		if err != nil {
			return 0
		}
		return size + puts.responseBytes(rng)
	})
}

// txnPuts are those of all branches of a transaction, by key. Its ranges may read them.
type txnPuts struct {
	puts []*pb.PutRequest
	// keySums and values are the bytes of the puts before each one, and of all.
	keySums, valueSums []int64
	maxValue           int64 // of the values
}

func newTxnPuts(r *pb.TxnRequest) (p txnPuts) {
	if p.add(r); len(p.puts) == 0 {
		return p
	}
	slices.SortFunc(p.puts, func(a, b *pb.PutRequest) int { return bytes.Compare(a.GetKey(), b.GetKey()) })
	p.keySums, p.valueSums = make([]int64, len(p.puts)+1), make([]int64, len(p.puts)+1)
	for i, put := range p.puts {
		value := int64(len(put.GetValue()))
		p.keySums[i+1] = p.keySums[i] + int64(len(put.GetKey())) + mvcc.MessageOverhead
		p.valueSums[i+1], p.maxValue = p.valueSums[i]+value, max(p.maxValue, value)
	}
	return p
}

func (p *txnPuts) add(r *pb.TxnRequest) {
	for _, ops := range [...][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			if put := op.GetRequestPut(); put != nil {
				p.puts = append(p.puts, put)
			} else if nested := op.GetRequestTxn(); nested != nil {
				p.add(nested)
			}
		}
	}
}

// responseBytes is how much they add to the answer of a range, at most.
func (p *txnPuts) responseBytes(r *pb.RangeRequest) int64 {
	s := mvcc.NewSpan(r.GetKey(), r.GetRangeEnd())
	from := sort.Search(len(p.puts), func(i int) bool {
		return bytes.Compare(p.puts[i].GetKey(), r.GetKey()) >= 0
	})
	n := sort.Search(len(p.puts)-from, func(i int) bool {
		return !s.Contains(p.puts[from+i].GetKey())
	})
	if n == 0 || r.GetRevision() > 0 {
		return 0
	}
	keys, values := p.keySums[from+n]-p.keySums[from], p.valueSums[from+n]-p.valueSums[from]
	if r.GetKeysOnly() {
		return keys
	}
	if limit := r.GetLimit(); limit > 0 && limit < int64(n) {
		values = min(values, limit*p.maxValue)
	}
	return keys + values
}

// sumValueReads adds up what a write brings into memory. Of two branches the heavier one counts.
func sumValueReads(r *pb.InternalRaftRequest, cost func(*pb.RangeRequest) int64) int64 {
	return sumPutReads(r.Put, cost) + sumDeleteReads(r.DeleteRange, cost) + sumTxnReads(r.Txn, cost)
}

func sumPutReads(r *pb.PutRequest, cost func(*pb.RangeRequest) int64) int64 {
	if !r.GetPrevKv() && !r.GetIgnoreValue() {
		return 0
	}
	return cost(&pb.RangeRequest{Key: r.Key})
}

func sumDeleteReads(r *pb.DeleteRangeRequest, cost func(*pb.RangeRequest) int64) int64 {
	if !r.GetPrevKv() {
		return 0
	}
	return cost(&pb.RangeRequest{Key: r.Key, RangeEnd: r.RangeEnd})
}

func sumTxnReads(r *pb.TxnRequest, cost func(*pb.RangeRequest) int64) (largest int64) {
	for _, ops := range [...][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		var sum int64
		for _, op := range ops {
			switch o := op.GetRequest().(type) {
			case *pb.RequestOp_RequestPut:
				sum += sumPutReads(o.RequestPut, cost)
			case *pb.RequestOp_RequestDeleteRange:
				sum += sumDeleteReads(o.RequestDeleteRange, cost)
			case *pb.RequestOp_RequestTxn:
				sum += sumTxnReads(o.RequestTxn, cost)
			case *pb.RequestOp_RequestRange:
				if !o.RequestRange.GetCountOnly() {
					sum += cost(o.RequestRange)
				}
			}
		}
		largest = max(largest, sum)
	}
	return largest
}
