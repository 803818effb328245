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

// keys is the state of porcupine's model: the live keys, sorted. It is copied on write.
type keys []key

type key struct {
	name, value []byte
	version     int64
	lease       int64
}

// encode appends a unique encoding of the state to b.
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
		fmt.Fprintf(&b, "%s=%s(v%d)", linearizability.FormatKey(kv.name), linearizability.FormatValue(kv.value), kv.version)
	}
	return "{" + b.String() + "}"
}

func (k keys) find(name []byte) (int, bool) {
	return slices.BinarySearchFunc(k, name, func(kv key, name []byte) int { return bytes.Compare(kv.name, name) })
}

func (k keys) within(from, end []byte) keys {
	var in keys
	for _, kv := range k {
		if linearizability.InRange(kv.name, from, end) {
			in = append(in, kv)
		}
	}
	return in
}

// sameSlice reports whether two states are identical, not merely equal.
func (k keys) sameSlice(other keys) bool {
	return len(k) == len(other) && (len(k) == 0 || &k[0] == &other[0])
}

// withoutLease returns the keys that remain after a lease is revoked.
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

// step returns the states that an operation may lead to, or none if its response is impossible. An
// operation without a response may also have no effect, unless it is known to be in the log: see
// ResolveUnknown.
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

// put writes one key to k. before, the state at the transaction's start, decides whether there is a
// value or lease to keep. If the transaction has since deleted the key, nothing is kept.
func put(before, k keys, r *pb.PutRequest, resp *pb.PutResponse) (keys, bool) {
	if _, exists := before.find(r.GetKey()); !exists && (r.GetIgnoreValue() || r.GetIgnoreLease()) {
		return nil, false
	}
	i, exists := k.find(r.GetKey())
	kv := key{name: r.GetKey(), value: r.GetValue(), version: 1, lease: r.GetLease()}
	if exists {
		old := k[i]
		kv.version = old.version + 1
		if r.GetIgnoreValue() {
			kv.value = old.value
		}
		if r.GetIgnoreLease() {
			kv.lease = old.lease
		}
	}
	if resp != nil && r.GetPrevKv() {
		if exists != (resp.GetPrevKv() != nil) || exists && !matchesKV(k[i], resp.GetPrevKv()) {
			return nil, false
		}
	}
	if exists {
		to := slices.Clone(k)
		to[i] = kv
		return to, true
	}
	return slices.Concat(k[:i], keys{kv}, k[i:]), true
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
		if !linearizability.InRange(kv.name, r.GetKey(), r.GetRangeEnd()) {
			to = append(to, kv)
		}
	}
	return to, true
}

// rangeMatches reports whether a range response fits the state, ignoring revisions.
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

// hasRevisionFilter reports whether a range filters by revision.
func hasRevisionFilter(r *pb.RangeRequest) bool {
	return r.GetMinModRevision() != 0 || r.GetMaxModRevision() != 0 || r.GetMinCreateRevision() != 0 || r.GetMaxCreateRevision() != 0
}

func sortedByKey(kvs []*mvccpb.KeyValue) []*mvccpb.KeyValue {
	return slices.SortedFunc(slices.Values(kvs), func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.GetKey(), b.GetKey()) })
}

// sortKeys sorts like etcd, with sort.Sort on the target alone. The default order is ascending.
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

func (t byTarget) Len() int           { return len(t.keys) }
func (t byTarget) Less(i, j int) bool { return t.compare(t.keys[i], t.keys[j]) < 0 }
func (t byTarget) Swap(i, j int)      { t.keys[i], t.keys[j] = t.keys[j], t.keys[i] }

// applyKeysOnly applies keys_only, which drops the values.
func applyKeysOnly(in keys, r *pb.RangeRequest) keys {
	if !r.GetKeysOnly() {
		return in
	}
	in = slices.Clone(in)
	for i := range in {
		in[i].value = nil
	}
	return in
}

// matchAll reports whether kvs are exactly these keys.
func matchAll(in keys, kvs []*mvccpb.KeyValue) bool { return slices.EqualFunc(in, kvs, matchesKV) }

// matchSubset reports whether kvs are a subset of these keys. Both are in key order.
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
