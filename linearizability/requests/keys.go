package requests

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability"
)

// keys is the state of porcupine's model: the keys that exist, in order. It is copied, never changed in place.
type keys []key

type key struct {
	name, value []byte
	version     int64
	lease       int64
}

// encode appends to b what no other state has.
func (k keys) encode(b []byte) []byte {
	for _, kv := range k {
		b = binary.AppendUvarint(b, uint64(len(kv.name)))
		b = append(b, kv.name...)
		b = binary.AppendUvarint(b, uint64(len(kv.value)))
		b = append(b, kv.value...)
		b = binary.AppendVarint(binary.AppendVarint(b, kv.version), kv.lease)
	}
	return b
}

func (k keys) String() string {
	var b strings.Builder
	for i, kv := range k {
		if i > 0 {
			b.WriteByte(' ')
		}
		fmt.Fprintf(&b, "%s=%s(v%d)", linearizability.Key(kv.name), linearizability.Value(kv.value), kv.version)
	}
	return "{" + b.String() + "}"
}

func (k keys) find(name []byte) (int, bool) {
	return slices.BinarySearchFunc(k, name, func(kv key, name []byte) int { return bytes.Compare(kv.name, name) })
}

func (k keys) within(from, end []byte) keys {
	var in keys
	for _, kv := range k {
		if linearizability.InSpan(kv.name, from, end) {
			in = append(in, kv)
		}
	}
	return in
}

// sameSlice says that two states are the same one, not only equal.
func (k keys) sameSlice(other keys) bool {
	return len(k) == len(other) && (len(k) == 0 || &k[0] == &other[0])
}

// withoutLease is what is left when a lease has ended.
func (k keys) withoutLease(lease int64) (remaining keys) {
	if lease == 0 || !slices.ContainsFunc(k, func(kv key) bool { return kv.lease == lease }) {
		return k
	}
	remaining = make(keys, 0, len(k)-1)
	for _, kv := range k {
		if kv.lease != lease {
			remaining = append(remaining, kv)
		}
	}
	return remaining
}

// step returns the states that an operation may lead to; none if its answer can't be explained. An operation without an answer may also have
// changed nothing, unless it is known to stand in the log: see Settle.
func step(k keys, o *linearizability.Operation, output any) []keys {
	var next []keys
	switch r := o.Request.(type) {
	case *pb.RangeRequest:
		if rangeMatches(k, r, output.(*pb.RangeResponse)) {
			next = []keys{k}
		}
	case *pb.PutRequest:
		resp, _ := output.(*pb.PutResponse)
		if to, ok := put(k, k, r, resp); ok {
			next = []keys{to}
		}
	case *pb.DeleteRangeRequest:
		resp, _ := output.(*pb.DeleteRangeResponse)
		if to, ok := deleteRange(k, r, resp); ok {
			next = []keys{to}
		}
	case *pb.LeaseRevokeRequest:
		next = []keys{k.withoutLease(r.GetID())}
	case *pb.TxnRequest:
		resp, _ := output.(*pb.TxnResponse)
		next = txn(k, k, r, resp)
	}
	inLog := o.Index > 0 && len(next) > 0
	if output == nil && !inLog {
		next = append(next, k)
	}
	return next
}

// put writes one key to k. before is the state in which the transaction began: it decides whether there is a value or a lease to keep. Where the
// transaction has deleted the key since then, nothing is kept.
func put(before, k keys, r *pb.PutRequest, resp *pb.PutResponse) (keys, bool) {
	if _, exists := before.find(r.GetKey()); !exists && (r.GetIgnoreValue() || r.GetIgnoreLease()) {
		return nil, false
	}
	at, exists := k.find(r.GetKey())
	kv := key{name: r.GetKey(), value: r.GetValue(), version: 1, lease: r.GetLease()}
	if exists {
		old := k[at]
		kv.version = old.version + 1
		if r.GetIgnoreValue() {
			kv.value = old.value
		}
		if r.GetIgnoreLease() {
			kv.lease = old.lease
		}
	}
	if resp != nil && r.GetPrevKv() {
		if exists != (resp.GetPrevKv() != nil) || exists && !matchesKV(k[at], resp.GetPrevKv()) {
			return nil, false
		}
	}
	if exists {
		to := slices.Clone(k)
		to[at] = kv
		return to, true
	}
	return slices.Concat(k[:at], keys{kv}, k[at:]), true
}

func deleteRange(k keys, r *pb.DeleteRangeRequest, resp *pb.DeleteRangeResponse) (keys, bool) {
	deleted := k.within(r.GetKey(), r.GetRangeEnd())
	if resp != nil {
		if resp.GetDeleted() != int64(len(deleted)) {
			return nil, false
		}
		if r.GetPrevKv() && !matchAll(deleted, resp.GetPrevKvs()) {
			return nil, false
		}
	}
	if len(deleted) == 0 {
		return k, true
	}
	to := make(keys, 0, len(k)-len(deleted))
	for _, kv := range k {
		if !linearizability.InSpan(kv.name, r.GetKey(), r.GetRangeEnd()) {
			to = append(to, kv)
		}
	}
	return to, true
}

// rangeMatches says whether a range's answer fits the state, as far as that does not depend on revisions.
func rangeMatches(k keys, r *pb.RangeRequest, resp *pb.RangeResponse) bool {
	in := k.within(r.GetKey(), r.GetRangeEnd())
	if hasRevisionFilter(r) {
		return true
	}
	if resp.GetCount() != int64(len(in)) {
		return false
	}
	if r.GetCountOnly() {
		return len(resp.GetKvs()) == 0
	}
	limited := r.GetLimit() > 0 && r.GetLimit() < int64(len(in))
	if resp.GetMore() != limited {
		return false
	}
	if limited && (r.GetSortOrder() == pb.RangeRequest_NONE || r.GetSortTarget() == pb.RangeRequest_KEY && r.GetSortOrder() == pb.RangeRequest_ASCEND) {
		in = in[:r.GetLimit()+1] // without an order, etcd limits first, and sorts what is left together with the one key that tells it of more
	}
	if r.GetSortTarget() == pb.RangeRequest_CREATE || r.GetSortTarget() == pb.RangeRequest_MOD {
		return limited && int64(len(resp.GetKvs())) == r.GetLimit() && matchSubset(applyKeysOnly(in, r), sortedByKey(resp.GetKvs())) ||
			!limited && matchAll(applyKeysOnly(in, r), sortedByKey(resp.GetKvs()))
	}
	in = sortKeys(in, r)
	if limited {
		in = in[:r.GetLimit()]
	}
	return matchAll(applyKeysOnly(in, r), resp.GetKvs())
}

// hasRevisionFilter says whether filters on revisions decide what a range shows.
func hasRevisionFilter(r *pb.RangeRequest) bool {
	return r.GetMinModRevision() != 0 || r.GetMaxModRevision() != 0 || r.GetMinCreateRevision() != 0 || r.GetMaxCreateRevision() != 0
}

func sortedByKey(kvs []*mvccpb.KeyValue) []*mvccpb.KeyValue {
	return slices.SortedFunc(slices.Values(kvs), func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.GetKey(), b.GetKey()) })
}

// sortKeys sorts as etcd does, with sort.Sort by the target alone: a target other than the key means ascending unless it is said otherwise.
func sortKeys(in keys, r *pb.RangeRequest) keys {
	by := byTarget{slices.Clone(in), func(a, b key) int { return bytes.Compare(a.name, b.name) }}
	switch r.GetSortTarget() {
	case pb.RangeRequest_VERSION:
		by.compare = func(a, b key) int { return cmp.Compare(a.version, b.version) }
	case pb.RangeRequest_VALUE:
		by.compare = func(a, b key) int { return bytes.Compare(a.value, b.value) }
	}
	if r.GetSortOrder() == pb.RangeRequest_DESCEND {
		sort.Sort(sort.Reverse(by))
	} else {
		sort.Sort(by)
	}
	return by.keys
}

type byTarget struct {
	keys
	compare func(a, b key) int
}

func (s byTarget) Len() int           { return len(s.keys) }
func (s byTarget) Less(i, j int) bool { return s.compare(s.keys[i], s.keys[j]) < 0 }
func (s byTarget) Swap(i, j int)      { s.keys[i], s.keys[j] = s.keys[j], s.keys[i] }

// applyKeysOnly is what a range lets one see of keys. With keys_only that is no values, and no leases unless it sorted by value.
func applyKeysOnly(in keys, r *pb.RangeRequest) keys {
	if !r.GetKeysOnly() {
		return in
	}
	in = slices.Clone(in)
	for i := range in {
		in[i].value = nil
		if r.GetSortTarget() != pb.RangeRequest_VALUE {
			in[i].lease = 0
		}
	}
	return in
}

// matchAll says whether kvs are exactly these keys.
func matchAll(in keys, kvs []*mvccpb.KeyValue) bool { return slices.EqualFunc(in, kvs, matchesKV) }

// matchSubset says whether kvs are some of these keys, each once; both are in key order.
func matchSubset(in keys, kvs []*mvccpb.KeyValue) bool {
	for _, stored := range in {
		if len(kvs) > 0 && matchesKV(stored, kvs[0]) {
			kvs = kvs[1:]
		}
	}
	return len(kvs) == 0
}

func matchesKV(stored key, kv *mvccpb.KeyValue) bool {
	return bytes.Equal(stored.name, kv.GetKey()) && bytes.Equal(stored.value, kv.GetValue()) &&
		stored.version == kv.GetVersion() && stored.lease == kv.GetLease()
}
