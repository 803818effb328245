package logentry

import (
	"bytes"
	"encoding/binary"
	"math"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/store"
)

// readSetField is the protobuf field number of a read set, far above etcd's own numbers.
const readSetField = 9000

var readSetTag = protowire.AppendTag(nil, readSetField, protowire.BytesType)

// isReadSet reports whether fields are exactly one read set, as Encode frames it.
func isReadSet(fields []byte) bool {
	field, _ := onlyField(fields)
	return field != 0 && bytes.HasPrefix(fields, readSetTag)
}

// NoLargeValues is the LargeSize of a read set that covers no value. Every member then reads the
// values itself while it applies the request.
const NoLargeValues = math.MaxInt32

// ReadSet is the result of the proposer's optimistic reads for one request.
//
// The effect of a request can depend on stored values: a transaction compares them, or a put with
// ignore_value keeps one. A large value may be in a value file, and may be corrupt there. So the
// proposer reads it, and the entry carries the result. All members apply the request from the read
// set, and none reads the value.
//
// A read set travels as an unknown field of the request:
//
//	varint  Revision
//	varint  LargeSize
//	        for each value compare, in the order of VisitDependencies: varint number of runs,
//	        and for each run: start key, verdict byte
//	varint  number of kept values, and for each: key, varint mod revision, value
type ReadSet struct {
	// Revision is the revision at which the values were read.
	Revision int64
	// LargeSize is the size in bytes from which a value is large.
	LargeSize int
	// Runs holds the verdicts of each compare, in key order. Keys before the first run pass. The
	// map is never iterated.
	Runs map[*pb.Compare][]VerdictRun
	// Kept holds the large values that puts with ignore_value keep.
	Kept []KeptValue
	// Local is set if the read set is not part of the entry, but this member computed it ahead of
	// applying the entry.
	Local bool
}

// Verdict is the result of a compare for one version.
type Verdict byte

// The verdicts. The values are on disk and on the wire.
const (
	Pass Verdict = iota
	Fail
	NotRead
)

// VerdictRun is the verdict for all keys from Start to the start of the next run.
type VerdictRun struct {
	Start   []byte
	Verdict Verdict
}

// KeptValue is the value of a version that a put with ignore_value keeps.
type KeptValue struct {
	Key, Value  []byte
	ModRevision int64
}

// Matches reports whether k is the value of v.
func (k KeptValue) Matches(v *store.Version) bool {
	return k.ModRevision == v.Main() && bytes.Equal(k.Key, v.Key())
}

// Verdict returns the result of c for v, which must be its key's current version. It returns
// NotRead if rs is nil, the value is small, or v is newer than the read set.
func (rs *ReadSet) Verdict(c *pb.Compare, v *store.Version) Verdict {
	if rs == nil || v.ValueSize() < rs.LargeSize || v.Main() > rs.Revision {
		return NotRead
	}
	runs := rs.Runs[c]
	key := v.Key()
	next := sort.Search(len(runs), func(i int) bool {
		return bytes.Compare(runs[i].Start, key) > 0
	})
	if next == 0 {
		return Pass
	}
	return runs[next-1].Verdict
}

// Encode returns the read set of r as a protobuf field.
func (rs *ReadSet) Encode(r *pb.InternalRaftRequest) []byte {
	b := binary.AppendUvarint(nil, uint64(rs.Revision))
	b = binary.AppendUvarint(b, uint64(rs.LargeSize))
	VisitDependencies(r, func(dep Dependency) {
		if dep.Compare == nil {
			return
		}
		b = binary.AppendUvarint(b, uint64(len(rs.Runs[dep.Compare])))
		for _, run := range rs.Runs[dep.Compare] {
			b = codec.AppendString(b, run.Start)
			b = append(b, byte(run.Verdict))
		}
	})
	b = binary.AppendUvarint(b, uint64(len(rs.Kept)))
	for _, k := range rs.Kept {
		b = codec.AppendString(b, k.Key)
		b = binary.AppendUvarint(b, uint64(k.ModRevision))
		b = codec.AppendString(b, k.Value)
	}
	return protowire.AppendBytes(bytes.Clone(readSetTag), b)
}

// DecodeReadSet returns the read set that r carries, or nil if it has none. The result shares r's
// memory. The only error is codec.ErrMalformed.
func DecodeReadSet(r *pb.InternalRaftRequest) (*ReadSet, error) {
	unknown := r.ProtoReflect().GetUnknown()
	number, wireType, n := protowire.ConsumeTag(unknown)
	if len(unknown) == 0 || number != readSetField || wireType != protowire.BytesType {
		return nil, nil
	}
	field := codec.NewDecoder(unknown[n:])
	d := codec.NewDecoder(field.Bytes())
	rs := &ReadSet{
		Revision:  int64(d.Uvarint()),
		LargeSize: int(min(d.Uvarint(), NoLargeValues)),
		Runs:      map[*pb.Compare][]VerdictRun{},
	}
	VisitDependencies(r, func(dep Dependency) {
		if dep.Compare == nil {
			return
		}
		for range d.Count() {
			run := VerdictRun{Start: d.Bytes(), Verdict: Verdict(d.Byte())}
			rs.Runs[dep.Compare] = append(rs.Runs[dep.Compare], run)
		}
	})
	for range d.Count() {
		kept := KeptValue{Key: d.Bytes(), ModRevision: int64(d.Uvarint()), Value: d.Bytes()}
		rs.Kept = append(rs.Kept, kept)
	}
	if field.Err() != nil || d.Err() != nil {
		return nil, codec.ErrMalformed
	}
	return rs, nil
}
