package mvcc

import (
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/statemachine/pbfield"
	"github.com/detcd/detcd/statemachine/store"
)

const (
	// MessageOverhead is the memory that a KeyValue message takes in addition to its bytes.
	MessageOverhead = 160
	// pointerBytes is the memory that a version takes in a result's list.
	pointerBytes = 8
	// kvsField is the protobuf field number of RangeResponse.kvs.
	kvsField = 2
)

// RangeResult is the result of a range request. It refers to the stored versions, and neither
// decodes nor copies them.
type RangeResult struct {
	Revision int64 // for the header: the current revision, even if an older one was read
	Count    int64 // the keys in the range, including those that the limit and filters exclude

	versions []*store.Version
	store    *store.Store
	pacer    *Pacer // of the reader
	// size caches Size; 0 means not computed. Versions are scattered in memory, so visiting them
	// again costs as much as finding them.
	size int
	// loaded holds the encoded key-values that Load has read, by index.
	loaded *[][]byte
	// external is set if some versions may have their values outside the store's blocks.
	external bool
	More     bool // the limit has excluded some keys
	packed   bool // some elements of loaded are compressed; see LoadPacked
	keysOnly bool
	// cacheable is the result of fitsCache, if measured is set.
	measured, cacheable bool
	// unsorted is the request while the versions remain to be sorted by value and truncated.
	unsorted *pb.RangeRequest
	single   [1]*store.Version // backs versions for a single key
}

// Len returns the number of key-values.
func (r *RangeResult) Len() int { return len(r.versions) }

// Load reads the values that are not in memory. Call it before any method that returns values,
// while the result's view is pinned. It may wait for the disk. It continues after an error, so that
// one call detects all corrupt values, and returns the first store.ValueError.
func (r *RangeResult) Load() (firstErr error) {
	if r.keysOnly || !r.external {
		return nil
	}
	for i, v := range r.versions {
		if !v.External() {
			continue
		}
		if !r.pacer.spendValue(v) {
			return errCanceled
		}
		if r.loaded == nil {
			r.loaded = new(make([][]byte, len(r.versions)))
		}
		kv, err := r.store.Whole(v)
		(*r.loaded)[i] = kv
		firstErr = cmp.Or(firstErr, err)
	}
	return firstErr
}

// Response returns the result as a message, whose header has only the revision. Its keys and values
// share the stored bytes.
func (r *RangeResult) Response() *pb.RangeResponse {
	header := &pb.ResponseHeader{Revision: r.Revision}
	return &pb.RangeResponse{Header: header, Count: r.Count, More: r.More, Kvs: r.keyValues()}
}

// KeyValue returns the i-th key-value, which shares the stored bytes.
func (r *RangeResult) KeyValue(i int) *mvccpb.KeyValue {
	kv := r.fields(i)
	return kv.Message()
}

func (r *RangeResult) fields(i int) store.KeyValue {
	if r.keysOnly {
		return keysOnlyFields(r.versions[i])
	}
	return store.ReadKeyValue(r.encoded(i))
}

// Size returns the number of bytes that AppendKVs appends.
func (r *RangeResult) Size() int {
	if r.size == 0 {
		for i, v := range r.versions {
			r.prefetch(i)
			r.size += r.encodedSize(v)
		}
	}
	return r.size
}

// AppendKVs appends all key-values, encoded as the kvs field of a RangeResponse.
func (r *RangeResult) AppendKVs(dst []byte) []byte {
	for i := range r.versions {
		dst = r.AppendKV(dst, i)
	}
	return dst
}

// AppendKV appends the i-th key-value, encoded as in AppendKVs.
func (r *RangeResult) AppendKV(dst []byte, i int) []byte {
	r.prefetch(i)
	v := r.versions[i]
	if r.keysOnly {
		kv := keysOnlyFields(v)
		return kv.Append(pbfield.BeginMessage(dst, kvsField, kv.Size()))
	}
	return append(pbfield.BeginMessage(dst, kvsField, v.Size()), r.encoded(i)...)
}

// AppendKVHead appends the tag and length that precede EncodedKV in the output of AppendKV.
func (r *RangeResult) AppendKVHead(dst []byte, i int) []byte {
	r.prefetch(i)
	return pbfield.BeginMessage(dst, kvsField, r.versions[i].Size())
}

// EncodedKV returns the i-th key-value as stored, which is an encoded mvccpb.KeyValue. It returns
// false for a keys-only result, whose key-values differ from the stored ones.
func (r *RangeResult) EncodedKV(i int) ([]byte, bool) {
	if r.keysOnly {
		return nil, false
	}
	return r.encoded(i), true
}

// Take moves the first key-values into a new result: at most limit (0 means no limit), and no more
// than fit into a Size of maxBytes, but at least one if r has any. r drops its references to them,
// so a caller that takes one part after another retains only the remainder.
func (r *RangeResult) Take(limit int64, maxBytes int) *RangeResult {
	var n, size int
	for n < len(r.versions) && (limit <= 0 || int64(n) < limit) {
		next := r.encodedSize(r.versions[n])
		if n > 0 && size+next > maxBytes {
			break
		}
		size += next
		n++
	}
	r.size = 0
	part := &RangeResult{
		Revision: r.Revision,
		store:    r.store,
		size:     size,
		external: r.external,
		keysOnly: r.keysOnly,
	}
	part.versions = append(make([]*store.Version, 0, n), r.versions[:n]...)
	clear(r.versions[:n])
	r.versions = r.versions[n:]
	if r.loaded != nil {
		loaded := *r.loaded
		part.loaded = new(append(make([][]byte, 0, n), loaded[:n]...))
		clear(loaded[:n])
		r.loaded = new(loaded[n:])
	}
	return part
}

// holdInterval is how many versions a range collects between two reports of its memory. It is a
// constant, as a division for each key would be slow.
const holdInterval = 4096

// add appends a version with its encodedSize. It updates the summary fields now, while the version
// is in the CPU cache.
func (r *RangeResult) add(v *store.Version, size int) {
	if n := len(r.versions); n%holdInterval == 0 && n > 0 {
		r.pacer.hold(cap(r.versions) * pointerBytes)
	}
	r.versions = append(r.versions, v)
	r.size += size
	r.external = r.external || v.External()
}

// truncate applies a limit; 0 means no limit.
func (r *RangeResult) truncate(limit int64) {
	if limit > 0 && int64(len(r.versions)) > limit {
		r.versions = r.versions[:limit]
		r.More = true
		r.size = 0
	}
}

// inMemory reports whether sortByValue and Load need no disk read.
func (r *RangeResult) inMemory() bool {
	if !r.external || r.keysOnly && r.unsorted == nil {
		return true
	}
	onDisk := func(v *store.Version) bool { return !r.store.InMemory(v) }
	return !slices.ContainsFunc(r.versions, onDisk)
}

// encoded returns the i-th key-value as stored.
func (r *RangeResult) encoded(i int) []byte {
	if v := r.versions[i]; !v.External() {
		return v.KV()
	}
	if r.loaded == nil || r.isPacked(i) {
		panic("statemachine: a value is asked for that was not loaded")
	}
	return (*r.loaded)[i]
}

// keyValues returns all key-values of a loaded result.
func (r *RangeResult) keyValues() []*mvccpb.KeyValue {
	if len(r.versions) == 0 {
		return nil
	}
	kvs := make([]*mvccpb.KeyValue, len(r.versions))
	for i := range kvs {
		r.prefetch(i)
		kvs[i] = r.KeyValue(i)
	}
	return kvs
}

// keysOnlyFields returns the fields of v that a keys-only result includes.
func keysOnlyFields(v *store.Version) store.KeyValue {
	kv := v.Fields()
	kv.Value = nil
	return kv
}

// prefetch loads the next versions into the CPU cache, for a sequential reader at index i.
func (r *RangeResult) prefetch(i int) {
	if i%store.MaxPrefetched == 0 && i+1 < len(r.versions) {
		store.Touch(r.versions[i:min(i+store.MaxPrefetched, len(r.versions))])
	}
}

// encodedSize returns the number of bytes that AppendKV appends for v.
func (r *RangeResult) encodedSize(v *store.Version) int {
	size := v.Size()
	if r.keysOnly {
		kv := keysOnlyFields(v)
		size = kv.Size()
	}
	return pbfield.MessageSize(size)
}

// messageBytes returns an upper bound of the memory that the response message and the list of
// versions take. It reads no value.
func (r *RangeResult) messageBytes() int64 {
	n := int64(len(r.versions))
	size := int64(r.Size())
	if limit := r.unsorted.GetLimit(); limit > 0 && limit < n {
		largest := 0
		for _, v := range r.versions {
			largest = max(largest, r.encodedSize(v))
		}
		n = limit
		size = min(size, limit*int64(largest))
	}
	return size + n*MessageOverhead + int64(len(r.versions))*pointerBytes
}
