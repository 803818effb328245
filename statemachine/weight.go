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
	values = brought(r, func(one *pb.RangeRequest) int64 {
		ranged = ranged || len(one.GetRangeEnd()) > 0 && one.GetLimit() != 1
		return 1
	})
	return values, ranged
}

// Weigh is about how much memory these take, in bytes, if the write is applied to this view.
func (v *View) Weigh(r *pb.InternalRaftRequest) int64 {
	own := ownPutsOf(r.Txn)
	return brought(r, func(one *pb.RangeRequest) int64 {
		size, err := v.keys.ResponseBytes(one)
		if err != nil {
			return 0
		}
		return size + own.weigh(one)
	})
}

// ownPuts are those of all branches of a transaction, by key. Its ranges may read them.
type ownPuts struct {
	puts []*pb.PutRequest
	// keys and values are the bytes of the puts before each one, and of all.
	keys, values []int64
	largest      int64 // of the values
}

func ownPutsOf(r *pb.TxnRequest) (o ownPuts) {
	if o.add(r); len(o.puts) == 0 {
		return o
	}
	slices.SortFunc(o.puts, func(a, b *pb.PutRequest) int { return bytes.Compare(a.GetKey(), b.GetKey()) })
	o.keys, o.values = make([]int64, len(o.puts)+1), make([]int64, len(o.puts)+1)
	for i, put := range o.puts {
		value := int64(len(put.GetValue()))
		o.keys[i+1] = o.keys[i] + int64(len(put.GetKey())) + mvcc.MessageOverhead
		o.values[i+1], o.largest = o.values[i]+value, max(o.largest, value)
	}
	return o
}

func (o *ownPuts) add(r *pb.TxnRequest) {
	for _, ops := range [...][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			if put := op.GetRequestPut(); put != nil {
				o.puts = append(o.puts, put)
			} else if nested := op.GetRequestTxn(); nested != nil {
				o.add(nested)
			}
		}
	}
}

// weigh is how much they add to the answer of a range, at most.
func (o *ownPuts) weigh(r *pb.RangeRequest) int64 {
	s := mvcc.NewSpan(r.GetKey(), r.GetRangeEnd())
	from := sort.Search(len(o.puts), func(i int) bool {
		return bytes.Compare(o.puts[i].GetKey(), r.GetKey()) >= 0
	})
	n := sort.Search(len(o.puts)-from, func(i int) bool {
		return !s.Contains(o.puts[from+i].GetKey())
	})
	if n == 0 || r.GetRevision() > 0 {
		return 0
	}
	keys, values := o.keys[from+n]-o.keys[from], o.values[from+n]-o.values[from]
	if r.GetKeysOnly() {
		return keys
	}
	if limit := r.GetLimit(); limit > 0 && limit < int64(n) {
		values = min(values, limit*o.largest)
	}
	return keys + values
}

// brought adds up what a write brings into memory. Of two branches the heavier one counts.
func brought(r *pb.InternalRaftRequest, weigh func(*pb.RangeRequest) int64) int64 {
	return broughtByPut(r.Put, weigh) + broughtByDelete(r.DeleteRange, weigh) + broughtByTxn(r.Txn, weigh)
}

func broughtByPut(r *pb.PutRequest, weigh func(*pb.RangeRequest) int64) int64 {
	if !r.GetPrevKv() && !r.GetIgnoreValue() {
		return 0
	}
	return weigh(&pb.RangeRequest{Key: r.Key})
}

func broughtByDelete(r *pb.DeleteRangeRequest, weigh func(*pb.RangeRequest) int64) int64 {
	if !r.GetPrevKv() {
		return 0
	}
	return weigh(&pb.RangeRequest{Key: r.Key, RangeEnd: r.RangeEnd})
}

func broughtByTxn(r *pb.TxnRequest, weigh func(*pb.RangeRequest) int64) (most int64) {
	for _, ops := range [...][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		var sum int64
		for _, op := range ops {
			switch o := op.GetRequest().(type) {
			case *pb.RequestOp_RequestPut:
				sum += broughtByPut(o.RequestPut, weigh)
			case *pb.RequestOp_RequestDeleteRange:
				sum += broughtByDelete(o.RequestDeleteRange, weigh)
			case *pb.RequestOp_RequestTxn:
				sum += broughtByTxn(o.RequestTxn, weigh)
			case *pb.RequestOp_RequestRange:
				if !o.RequestRange.GetCountOnly() {
					sum += weigh(o.RequestRange)
				}
			}
		}
		most = max(most, sum)
	}
	return most
}
