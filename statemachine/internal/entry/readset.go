package entry

import (
	"bytes"
	"encoding/binary"
	"math"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/detcd/detcd/statemachine/internal/codec"
	"github.com/detcd/detcd/statemachine/store"
)

// What a request does may depend on stored values: it compares them, or a put keeps one. A long
// value may lie in a file, and be damaged there. So the proposer reads it, and the entry carries what
// it has found. All members decide by that, and none of them reads the value.
//
// Findings travel as a field of the request that etcd's message does not have:
//
//	varint  revision that was read
//	varint  size in bytes from which on a value is long
//	        for each compare of values, in the order of dependencies: varint number of runs,
//	        and for each: first key, one byte of verdict
//	varint  number of kept values, and for each: key, varint revision, value

// findingsField is the number of that field, far from etcd's own.
const readSetField = 9000

// noneLong is the size in findings by which no value is long: all members read on the spot.
const NoLargeValues = math.MaxInt32

// findings are what a proposer has read for one request.
type ReadSet struct {
	Revision  int64
	LargeSize int
	// runs are those of each compare, by their keys. Keys before the first one pass.
	Runs map[*pb.Compare][]VerdictRun // looked up, never ranged over
	Kept []KeptValue
	// local findings are not of the entry, but this member's own: see Machine.ReadAhead.
	Local bool
}

// run is a verdict on the versions from a key on, up to the next run.
type VerdictRun struct {
	Start []byte
	Verdict
}

type Verdict byte

const (
	Pass Verdict = iota
	Fail
	NotRead
)

// on returns the verdict of a compare on a version that exists still.
func (f *ReadSet) Verdict(c *pb.Compare, v *store.Version) Verdict {
	if f == nil || v.ValueSize() < f.LargeSize || v.Main() > f.Revision {
		return NotRead
	}
	all, key := f.Runs[c], v.Key()
	if i := sort.Search(len(all), func(i int) bool { return bytes.Compare(all[i].Start, key) > 0 }); i > 0 {
		return all[i-1].Verdict
	}
	return Pass
}

// keptValue is the value of a key's version that a put keeps.
type KeptValue struct {
	Key, Value  []byte
	ModRevision int64
}

func (k KeptValue) Matches(v *store.Version) bool {
	return k.ModRevision == v.Main() && bytes.Equal(k.Key, v.Key())
}

// dependency is where a request depends on values: a compare of them, or a put that keeps one.
type Dependency struct {
	Key, End []byte
	Compare  *pb.Compare // nil: it is a put
}

// dependencies calls f with each one of a request, whichever branches it will take.
func VisitDependencies(r *pb.InternalRaftRequest, f func(Dependency)) {
	if r.GetPut().GetIgnoreValue() {
		f(Dependency{Key: r.Put.Key})
	} else if r.GetPut() == nil && r.GetTxn() != nil {
		txnDependencies(r.Txn, f)
	}
}

func txnDependencies(r *pb.TxnRequest, f func(Dependency)) {
	for _, c := range r.GetCompare() {
		if c.GetTarget() == pb.Compare_VALUE {
			f(Dependency{c.Key, c.RangeEnd, c})
		}
	}
	for _, ops := range [...][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			if put := op.GetRequestPut(); put.GetIgnoreValue() {
				f(Dependency{Key: put.Key})
			} else if nested := op.GetRequestTxn(); nested != nil {
				txnDependencies(nested, f)
			}
		}
	}
}

// onLong says whether a long value may have to be read for it. One that is compared for equality
// with a short value differs by its size.
func (d Dependency) MayReadLarge(long int) bool {
	return d.Compare == nil || !IsEquality(d.Compare) || len(d.Compare.GetValue()) >= long
}

func IsEquality(c *pb.Compare) bool {
	return c.GetResult() == pb.Compare_EQUAL || c.GetResult() == pb.Compare_NOT_EQUAL
}

// encode returns the findings of a request as its field.
func (f *ReadSet) Encode(r *pb.InternalRaftRequest) []byte {
	b := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(f.Revision)), uint64(f.LargeSize))
	VisitDependencies(r, func(on Dependency) {
		if on.Compare != nil {
			b = binary.AppendUvarint(b, uint64(len(f.Runs[on.Compare])))
			for _, s := range f.Runs[on.Compare] {
				b = append(codec.AppendString(b, s.Start), byte(s.Verdict))
			}
		}
	})
	b = binary.AppendUvarint(b, uint64(len(f.Kept)))
	for _, k := range f.Kept {
		b = codec.AppendString(binary.AppendUvarint(codec.AppendString(b, k.Key), uint64(k.ModRevision)), k.Value)
	}
	return protowire.AppendBytes(protowire.AppendTag(nil, readSetField, protowire.BytesType), b)
}

// findingsOf returns nil for a request without any. They share the request's memory.
func DecodeReadSet(r *pb.InternalRaftRequest) (*ReadSet, error) {
	unknown := r.ProtoReflect().GetUnknown()
	number, kind, n := protowire.ConsumeTag(unknown)
	if len(unknown) == 0 || number != readSetField || kind != protowire.BytesType {
		return nil, nil
	}
	field := codec.NewDecoder(unknown[n:])
	d := codec.NewDecoder(field.Bytes())
	f := &ReadSet{
		Revision: int64(d.Uvarint()), LargeSize: int(min(d.Uvarint(), NoLargeValues)),
		Runs: map[*pb.Compare][]VerdictRun{},
	}
	VisitDependencies(r, func(on Dependency) {
		if on.Compare != nil {
			for range d.Count() {
				s := VerdictRun{d.Bytes(), Verdict(d.Byte())}
				f.Runs[on.Compare] = append(f.Runs[on.Compare], s)
			}
		}
	})
	for range d.Count() {
		f.Kept = append(f.Kept, KeptValue{Key: d.Bytes(), ModRevision: int64(d.Uvarint()), Value: d.Bytes()})
	}
	if field.Err() != nil || d.Err() != nil {
		return nil, codec.ErrMalformed
	}
	return f, nil
}
