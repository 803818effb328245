package statemachine

import (
	"bytes"
	"slices"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/mvcc"
)

// RangeWeight estimates the bytes that Range visits for r, from the current number of keys and
// their mean size. It is cheap, so an expensive request can be made to wait before it runs.
func (v *View) RangeWeight(r *pb.RangeRequest) int64 {
	keys := v.keys.ScanCost(r)
	if keys == 0 {
		return 0
	}
	return v.size() / int64(v.Keys()) * keys
}

// MaxValueLoads returns the number of stored values that a write may load, for its response or for
// ignore_value. It uses only the request. If ranged is set, the number is unbounded.
func MaxValueLoads(r *pb.InternalRaftRequest) (values int64, ranged bool) {
	values = sumValueReads(r, func(rng *pb.RangeRequest) int64 {
		ranged = ranged || len(rng.GetRangeEnd()) > 0 && rng.GetLimit() != 1
		return 1
	})
	return values, ranged
}

// EstimateMemory estimates the bytes of memory that a write loads if it is applied to this view.
func (v *View) EstimateMemory(r *pb.InternalRaftRequest) int64 { return weigh(&v.keys.Reader, r) }

func weigh(rd *mvcc.Reader, r *pb.InternalRaftRequest) int64 {
	puts := newTxnPuts(r.Txn)
	return sumValueReads(r, func(rng *pb.RangeRequest) int64 {
		size, err := rd.ResponseBytes(rng)
		if err != nil {
			return 0
		}
		return size + puts.responseBytes(rng)
	})
}

// txnPuts are the puts of all branches of a transaction, sorted by key. Its ranges may read them.
type txnPuts struct {
	puts []*pb.PutRequest
	// keySums and valueSums are prefix sums of the puts' sizes.
	keySums, valueSums []int64
	maxValue           int64
}

func newTxnPuts(r *pb.TxnRequest) (p txnPuts) {
	p.add(r)
	if len(p.puts) == 0 {
		return p
	}
	slices.SortFunc(p.puts, func(a, b *pb.PutRequest) int { return bytes.Compare(a.GetKey(), b.GetKey()) })
	p.keySums = make([]int64, len(p.puts)+1)
	p.valueSums = make([]int64, len(p.puts)+1)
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

// responseBytes returns an upper bound of the bytes that the puts add to a range's response.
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

// sumValueReads sums the cost of a write's reads. Of two branches, the costlier one counts.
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
