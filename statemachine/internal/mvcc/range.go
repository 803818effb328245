package mvcc

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/keytree"
	"github.com/detcd/detcd/statemachine/pbfield"
	"github.com/detcd/detcd/statemachine/store"
)

// reader answers queries on the keys as of revision rev. The machine makes one over its own trees, which change; a view has one over trees that do not.
type Reader struct {
	store      *store.Store
	live, dead *keytree.Tree
	rev        int64 // the head: what revision 0 means
	compacted  int64 // revisions below are gone; -1 before the first compaction
}

// RangeResult is the answer to a RangeRequest in terms of stored versions: nothing is decoded or copied.
type RangeResult struct {
	Revision int64 // for the header: that of the head, even if an older revision was read
	Count    int64 // keys in the range, including those that the limit and the filters leave out

	versions []*store.Version
	store    *store.Store
	// size is what Size returns; 0: nobody has added it up. To look at each version again takes as long
	// as to find it: they lie far apart in memory.
	size int
	// outside says that some of it may lie outside of the blocks, and bodies are those key-values, once
	// Load has brought them.
	bodies   *[][]byte
	outside  bool
	More     bool // the limit cut something off
	packed   bool // some bodies are still compressed: see LoadPacked
	keysOnly bool
	hasLease bool // of a keys-only answer: whether it carries the lease, see keysOnlyFields
	// unordered is the request while the versions are still to be sorted by value, and cut.
	unordered *pb.RangeRequest
	one       [1]*store.Version
}

// Len is the number of key-values in the answer.
func (r *RangeResult) Len() int { return len(r.versions) }

var (
	markRangeCompacted   = mark.New("a range is refused, as its revision is compacted")
	markRangeAtCompacted = mark.New("a range reads the very revision that was compacted to")
)

// Range answers req; its errors are ErrGRPCCompacted, ErrGRPCFutureRev and, where the order is that
// of values, a ValueError.
func (rd *Reader) Range(req *pb.RangeRequest) (*RangeResult, error) {
	res, err := rd.gather(req)
	if err == nil {
		err = res.order()
	}
	if err != nil {
		return nil, err
	}
	return res, nil
}

// gather is Range, but reads no value: it leaves a sort by value to RangeResult.order.
func (rd *Reader) gather(req *pb.RangeRequest) (*RangeResult, error) {
	rev := req.GetRevision()
	switch {
	case rev > rd.rev:
		return nil, rpctypes.ErrGRPCFutureRev
	case rev <= 0:
		rev = rd.rev
	case rev < rd.compacted:
		markRangeCompacted.Hit()
		return nil, rpctypes.ErrGRPCCompacted
	}
	markRangeAtCompacted.HitIf(rev == rd.compacted)
	res := &RangeResult{Revision: rd.rev, store: rd.store}
	s := NewSpan(req.GetKey(), req.GetRangeEnd())
	switch {
	case s.point:
		rd.rangeOne(res, s.from, rev)
		if req.GetCountOnly() {
			res.versions = nil
			return res, nil
		}
	case req.GetCountOnly():
		res.Count = rd.countAt(s, rev)
		return res, nil
	default:
		rd.collect(res, s, rev, scanLimit(req))
	}
	if req.GetKeysOnly() {
		res.size = 0
	}
	if hasRevisionFilter(req) {
		res.versions, res.size = filter(res.versions, req), 0
	}
	// etcd answers a keys-only request from its index, which knows no leases. Only to sort by value it reads the key-values, with their leases.
	res.keysOnly, res.hasLease = req.GetKeysOnly(), req.GetSortTarget() == pb.RangeRequest_VALUE
	if req.GetSortTarget() == pb.RangeRequest_VALUE && len(res.versions) > 1 {
		res.unordered = req
		return res, nil
	}
	sortFor(req, res.versions, lessBy(req.GetSortTarget()))
	res.cut(req.GetLimit())
	return res, nil
}

// order sorts by value, where that is still to be done. It may wait for the disk.
func (r *RangeResult) order() error {
	if r.unordered == nil {
		return nil
	}
	// Equal values come out in an order that depends on the order before. So a failure leaves that.
	by, sorted := newByValue(r.store, r.versions), slices.Clone(r.versions)
	if sortFor(r.unordered, sorted, by.less); by.err != nil {
		return by.err
	}
	r.versions = sorted
	r.cut(r.unordered.GetLimit())
	r.unordered = nil
	return nil
}

// cut leaves out what is beyond a limit; 0: there is none.
func (r *RangeResult) cut(limit int64) {
	if limit > 0 && int64(len(r.versions)) > limit {
		r.versions, r.More, r.size = r.versions[:limit], true, 0
	}
}

func (rd *Reader) rangeOne(res *RangeResult, key []byte, rev int64) {
	if v := rd.GetAt(key, rev); v != nil {
		res.one[0], res.outside = v, v.Outside()
		res.versions, res.Count = res.one[:], 1
	}
}

var markReadDeleted = mark.Rare("a key is read at a revision before its deletion")

// get returns key's version at rev, or nil where it does not exist.
func (rd *Reader) GetAt(key []byte, rev int64) *store.Version {
	if chain, ok := rd.live.Get(key); ok {
		return rd.store.At(chain, rev)
	}
	if rev == rd.rev {
		return nil
	}
	if chain, ok := rd.dead.Get(key); ok {
		markReadDeleted.Hit()
		return rd.store.At(chain, rev)
	}
	return nil
}

// each is visit at the head, for a span that may be one key.
func (rd *Reader) Scan(s Span, f func(v *store.Version) bool) {
	if !s.point {
		rd.visit(s, rd.rev, f)
	} else if v := rd.GetAt(s.from, rd.rev); v != nil {
		f(v)
	}
}

// visit calls f with each version in s at rev, in key order, until f returns false.
func (rd *Reader) visit(s Span, rev int64, f func(v *store.Version) bool) {
	if rev == rd.rev {
		rd.store.NewestFrom(rd.live, s.from, func(newest *store.Version) bool {
			v, _ := rd.store.Seen(newest, rev)
			return !s.past(v.Key()) && f(v)
		})
		return
	}
	it := newMerged(rd, s.from)
	for chain, ok := it.next(); ok && !s.past(rd.store.KeyOf(chain)); chain, ok = it.next() {
		if v := rd.store.At(chain, rev); v != nil && !f(v) {
			return
		}
	}
}

func (rd *Reader) countAt(s Span, rev int64) (n int64) {
	if rev == rd.rev {
		return int64(count(rd.live, s))
	}
	rd.visit(s, rev, func(*store.Version) bool { n++; return true })
	return n
}

// collectedSmall is how many versions are gathered before the reader asks how many there will be. A list of a million pointers that grows step by step is copied again and again; while garbage is
// collected, each copy looks at every pointer, and nothing else runs meanwhile.
const collectedSmall = 4096

// collect gathers up to limit versions (0: all) and counts all of them.
func (rd *Reader) collect(res *RangeResult, s Span, rev, limit int64) {
	if limit > 0 && limit <= collectedSmall {
		res.versions = make([]*store.Version, 0, limit)
	}
	cut := false
	rd.visit(s, rev, func(v *store.Version) bool {
		if limit > 0 && int64(len(res.versions)) >= limit {
			res.Count++
			cut = true
			return rev != rd.rev // at the head ranks give the rest of the count
		}
		if len(res.versions) == collectedSmall {
			all := int64(count(rd.live, s))
			if limit > 0 {
				all = min(all, limit)
			}
			first := res.versions
			res.versions = make([]*store.Version, len(first), max(all, collectedSmall+1))
			copy(res.versions, first)
		}
		res.versions = append(res.versions, v)
		res.note(v, res.encodedSize(v))
		return true
	})
	if cut && rev == rd.rev {
		res.Count = int64(count(rd.live, s))
		return
	}
	res.Count += int64(len(res.versions))
}

// scanLimit is how many versions, in the order of keys, suffice for the answer; 0 means all. It is one more than asked for, to know whether there are
// more. A sort target without a sort order does not make the whole range be read: the first keys are taken, and only they are sorted by
// the target. That is etcd's way.
func scanLimit(r *pb.RangeRequest) int64 {
	keyOrder := r.GetSortOrder() == pb.RangeRequest_NONE ||
		r.GetSortTarget() == pb.RangeRequest_KEY && r.GetSortOrder() == pb.RangeRequest_ASCEND
	n := r.GetLimit()
	if n <= 0 || n == math.MaxInt64 || !keyOrder || hasRevisionFilter(r) {
		return 0
	}
	return n + 1
}

func hasRevisionFilter(r *pb.RangeRequest) bool {
	return r.GetMinModRevision() != 0 || r.GetMaxModRevision() != 0 ||
		r.GetMinCreateRevision() != 0 || r.GetMaxCreateRevision() != 0
}

func filter(vs []*store.Version, r *pb.RangeRequest) []*store.Version {
	kept := vs[:0]
	for _, v := range vs {
		if passesFilters(v, r) {
			kept = append(kept, v)
		}
	}
	return kept
}

// passesFilters says whether r's revision filters let v through.
func passesFilters(v *store.Version, r *pb.RangeRequest) bool {
	if !hasRevisionFilter(r) {
		return true
	}
	inside := func(n, low, high int64) bool { return (low == 0 || n >= low) && (high == 0 || n <= high) }
	f := v.Fields()
	return inside(f.Mod, r.GetMinModRevision(), r.GetMaxModRevision()) &&
		inside(f.Create, r.GetMinCreateRevision(), r.GetMaxCreateRevision())
}

// sortFor sorts vs, which come in the order of keys, as far as r needs it. It uses sort.Sort and compares by the target alone, as etcd does: so versions that are equal
// in the target come out in etcd's order, too.
func sortFor(r *pb.RangeRequest, vs []*store.Version, less func(a, b *store.Version) bool) {
	descends := r.GetSortOrder() == pb.RangeRequest_DESCEND
	switch {
	case less == nil, len(vs) < 2, r.GetSortTarget() == pb.RangeRequest_KEY && !descends:
	case r.GetLimit() == 1 && firstToFront(vs, descends, less):
	case descends:
		sort.Sort(sort.Reverse(&byTarget{vs, less}))
	default:
		sort.Sort(&byTarget{vs, less})
	}
}

// lessBy returns the comparison for a sort target. It is nil for values (see byValue), and for an unknown target, which CheckRange refuses.
func lessBy(target pb.RangeRequest_SortTarget) func(a, b *store.Version) bool {
	switch target {
	case pb.RangeRequest_KEY:
		return func(a, b *store.Version) bool { return bytes.Compare(a.Key(), b.Key()) < 0 }
	case pb.RangeRequest_VERSION:
		return func(a, b *store.Version) bool { return a.Fields().Number < b.Fields().Number }
	case pb.RangeRequest_CREATE:
		return func(a, b *store.Version) bool { return a.Fields().Create < b.Fields().Create }
	case pb.RangeRequest_MOD:
		return func(a, b *store.Version) bool { return a.Main() < b.Main() }
	}
	return nil
}

// firstToFront puts the version first that a sort would put first, without sorting the others. Clients that wait for a lock ask for no more. It
// returns false if only the sort can tell which version comes first, because several are equal.
func firstToFront(vs []*store.Version, descends bool, less func(a, b *store.Version) bool) bool {
	first, equals := 0, false
	for i := 1; i < len(vs); i++ {
		a, b := vs[i], vs[first]
		if descends {
			a, b = b, a
		}
		switch {
		case less(a, b):
			first, equals = i, false
		case !less(b, a):
			equals = true
		}
	}
	if !equals {
		vs[0] = vs[first]
	}
	return !equals
}

type byTarget struct {
	vs   []*store.Version
	less func(a, b *store.Version) bool
}

func (s *byTarget) Len() int           { return len(s.vs) }
func (s *byTarget) Less(i, j int) bool { return s.less(s.vs[i], s.vs[j]) }
func (s *byTarget) Swap(i, j int)      { s.vs[i], s.vs[j] = s.vs[j], s.vs[i] }

// Load brings the values that are not in memory. The view that the answer was made of must still be
// pinned, and all that returns values needs this call before. It may wait for the disk; its error is
// a ValueError. It goes on after one, so that all damage is found in one go.
func (r *RangeResult) Load() (unread error) {
	if r.keysOnly || !r.outside {
		return nil
	}
	for i, v := range r.versions {
		if !v.Outside() {
			continue
		}
		if r.bodies == nil {
			r.bodies = new(make([][]byte, len(r.versions)))
		}
		kv, err := r.store.Whole(v)
		(*r.bodies)[i], unread = kv, cmp.Or(unread, err)
	}
	return unread
}

// kv is the i-th key-value as stored.
func (r *RangeResult) kv(i int) []byte {
	if v := r.versions[i]; !v.Outside() {
		return v.KV()
	}
	if r.bodies == nil || r.isPacked(i) {
		panic("statemachine: a value is asked for that was not loaded")
	}
	return (*r.bodies)[i]
}

// Response is the answer as a message. Its header holds only the revision. Its keys and values share the stored bytes.
func (r *RangeResult) Response() *pb.RangeResponse {
	header := &pb.ResponseHeader{Revision: r.Revision}
	return &pb.RangeResponse{Header: header, Count: r.Count, More: r.More, Kvs: r.keyValues()}
}

// KeyValue is the i-th key-value of the answer; it shares the stored bytes.
func (r *RangeResult) KeyValue(i int) *mvccpb.KeyValue {
	f := r.keysOnlyFields(r.versions[i])
	if !r.keysOnly {
		f = store.ReadKeyValue(r.kv(i))
	}
	return f.Message()
}

// keysOnlyFields are the fields of v that a keys-only answer shows.
func (r *RangeResult) keysOnlyFields(v *store.Version) store.KeyValue {
	f := v.Fields()
	f.Value = nil
	if !r.hasLease {
		f.Lease = 0
	}
	return f
}

// touch is for who goes over an answer and is at its i-th version.
func (r *RangeResult) touch(i int) {
	if i%store.TouchedMost == 0 && i+1 < len(r.versions) {
		store.Touch(r.versions[i:min(i+store.TouchedMost, len(r.versions))])
	}
}

// responseKVs is the number of RangeResponse's field kvs.
const responseKVs = 2

// note takes notice of a version that belongs to the answer, with its encodedSize, while it is at hand.
func (r *RangeResult) note(v *store.Version, size int) {
	r.size += size
	r.outside = r.outside || v.Outside()
}

// Size is the number of bytes that AppendKVs appends.
func (r *RangeResult) Size() int {
	if r.size == 0 {
		for _, v := range r.versions {
			r.size += r.encodedSize(v)
		}
	}
	return r.size
}

// encodedSize is the number of bytes that one version takes in AppendKVs.
func (r *RangeResult) encodedSize(v *store.Version) int {
	size := v.Size()
	if r.keysOnly {
		f := r.keysOnlyFields(v)
		size = f.Size()
	}
	return pbfield.MessageSize(size)
}

// AppendKVs appends the answer's kvs fields as a RangeResponse encodes them.
func (r *RangeResult) AppendKVs(dst []byte) []byte {
	for i := range r.versions {
		dst = r.AppendKV(dst, i)
	}
	return dst
}

// AppendKV appends the i-th of what AppendKVs appends.
func (r *RangeResult) AppendKV(dst []byte, i int) []byte {
	r.touch(i)
	v := r.versions[i]
	if r.keysOnly {
		f := r.keysOnlyFields(v)
		return f.Append(pbfield.BeginMessage(dst, responseKVs, f.Size()))
	}
	return append(pbfield.BeginMessage(dst, responseKVs, v.Size()), r.kv(i)...)
}

// AppendKVHead appends what stands before EncodedKV in what AppendKV appends: tag and length.
func (r *RangeResult) AppendKVHead(dst []byte, i int) []byte {
	r.touch(i)
	return pbfield.BeginMessage(dst, responseKVs, r.versions[i].Size())
}

// EncodedKV is the i-th key-value as stored, an encoded mvccpb.KeyValue. It returns false for a keys-only answer, whose key-values are not stored so.
func (r *RangeResult) EncodedKV(i int) ([]byte, bool) {
	if r.keysOnly {
		return nil, false
	}
	return r.kv(i), true
}

var markTxnCompacted = mark.Rare("a transaction is refused, as it reads a revision that is compacted")

// checkRevision refuses a range within a transaction by its revision. A negative revision is compared like any other, and refused if it is below the
// compacted one, which is -1 at first. A range by itself takes a negative revision for the head. Both are etcd's ways.
func (rd *Reader) CheckRevision(rev int64) error {
	switch {
	case rev == 0:
		return nil
	case rev > rd.rev:
		return rpctypes.ErrGRPCFutureRev
	case rev < rd.compacted:
		markTxnCompacted.Hit()
		return rpctypes.ErrGRPCCompacted
	}
	return nil
}

// lastBefore returns the newest version of a key that was made before a revision (0: any) and can still
// be read, be it a deletion; nil if there is none.
func (rd *Reader) LastBefore(key []byte, before int64) *store.Version {
	chain, ok := rd.live.Get(key)
	if !ok {
		if chain, ok = rd.dead.Get(key); !ok {
			return nil
		}
	}
	if before <= 0 || before > rd.rev {
		before = rd.rev + 1 // the machine may have gone on
	}
	// No way leads to what was made before the one that is visible at the compacted revision.
	from := max(before-1, rd.compacted)
	ver := rd.store.Newest(chain)
	for ver != nil && ver.Main() > from {
		ver = rd.store.Towards(ver, from)
	}
	if ver == nil || ver.Main() >= before {
		return nil
	}
	return ver
}

// keyValues are the key-values of a result that is loaded.
func (r *RangeResult) keyValues() []*mvccpb.KeyValue {
	if len(r.versions) == 0 {
		return nil
	}
	kvs := make([]*mvccpb.KeyValue, len(r.versions))
	for i := range kvs {
		kvs[i] = r.KeyValue(i)
	}
	return kvs
}

// atHand says whether order and Load need no disk.
func (r *RangeResult) atHand() bool {
	return !r.outside || r.keysOnly && r.unordered == nil ||
		!slices.ContainsFunc(r.versions, func(v *store.Version) bool { return !r.store.InMemory(v) })
}

const (
	// MessageOverhead is what a key-value takes as a message, beside its bytes.
	MessageOverhead = 160
	// listedBytes is what a version takes in a result's list.
	listedBytes = 8
)

// messageBytes is how much memory the result takes as a message, at most, and as the list that
// this is made of. It reads no value.
func (r *RangeResult) messageBytes() int64 {
	count, sum := int64(len(r.versions)), int64(r.Size())
	if limit := r.unordered.GetLimit(); limit > 0 && limit < count {
		largest := 0
		for _, v := range r.versions {
			largest = max(largest, r.encodedSize(v))
		}
		count, sum = limit, min(sum, limit*int64(largest))
	}
	return sum + count*MessageOverhead + int64(len(r.versions))*listedBytes
}

type KeySet uint8

const (
	Live KeySet = iota
	Deleted
)

func (rd *Reader) tree(set KeySet) *keytree.Tree {
	if set == Deleted {
		return rd.dead
	}
	return rd.live
}

func (rd *Reader) Revision() int64 { return rd.rev }

func (rd *Reader) CompactRevision() int64 { return rd.compacted }

func (rd *Reader) Get(key []byte) *store.Version { return rd.GetAt(key, rd.rev) }

func (rd *Reader) Value(v *store.Version) ([]byte, error) { return rd.store.Value(v) }

func (rd *Reader) KeyValue(v *store.Version) (*mvccpb.KeyValue, error) { return rd.store.KeyValue(v) }

func (rd *Reader) Prev(v *store.Version) *store.Version { return rd.store.Before(v) }

func (rd *Reader) Visible(newest *store.Version) (v *store.Version, rev int64, tombstone bool) {
	return rd.store.AsOf(newest, rd.rev)
}

func (rd *Reader) Len(set KeySet) int { return rd.tree(set).Len() }

func (rd *Reader) Count(set KeySet, r auth.Range) int {
	return count(rd.tree(set), Span{from: []byte(r.Start), to: []byte(r.End), open: r.End == ""})
}

func (rd *Reader) NthKey(set KeySet, start []byte, n int) (key []byte, ok bool) {
	t := rd.tree(set)
	chain, ok := t.At(t.Rank(start) + n)
	if !ok {
		return nil, false
	}
	return rd.store.KeyOf(chain), true
}

func (rd *Reader) ResponseBytes(req *pb.RangeRequest) (int64, error) {
	res, err := rd.gather(req)
	if err != nil {
		return 0, err
	}
	return res.messageBytes(), nil
}

func (rd *Reader) ScanCost(req *pb.RangeRequest) int64 {
	s := NewSpan(req.GetKey(), req.GetRangeEnd())
	if s.point || req.GetCountOnly() && req.GetRevision() <= 0 {
		return 0
	}
	keys := int64(count(rd.live, s))
	if limit := scanLimit(req); limit > 0 {
		keys = min(keys, limit)
	}
	return keys
}
