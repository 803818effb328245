package statemachine

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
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
const findingsField = 9000

// noneLong is the size in findings by which no value is long: all members read on the spot.
const noneLong = math.MaxInt32

// ErrPutOff is the result of a request that depends on a long value which has changed since its
// findings were made. It has had no effect, and is to be proposed again with new ones.
var ErrPutOff = errors.New("statemachine: a value has changed since the proposer read it")

// findings are what a proposer has read for one request.
type findings struct {
	revision int64
	long     int
	// runs are those of each compare, by their keys. Keys before the first one pass.
	runs map[*pb.Compare][]run // looked up, never ranged over
	kept []keptValue
	// local findings are not of the entry, but this member's own: see Machine.ReadAhead.
	local bool
}

// run is a verdict on the versions from a key on, up to the next run.
type run struct {
	from []byte
	verdict
}

type verdict byte

const (
	passing verdict = iota
	failing
	notRead
)

// on returns the verdict of a compare on a version that exists still.
func (f *findings) on(c *pb.Compare, v *store.Version) verdict {
	if f == nil || v.ValueSize() < f.long || v.Main() > f.revision {
		return notRead
	}
	all, key := f.runs[c], v.Key()
	if i := sort.Search(len(all), func(i int) bool { return bytes.Compare(all[i].from, key) > 0 }); i > 0 {
		return all[i-1].verdict
	}
	return passing
}

// keptValue is the value of a key's version that a put keeps.
type keptValue struct {
	key, value []byte
	main       int64
}

func (k keptValue) is(v *store.Version) bool {
	return k.main == v.Main() && bytes.Equal(k.key, v.Key())
}

// dependency is where a request depends on values: a compare of them, or a put that keeps one.
type dependency struct {
	key, end []byte
	compare  *pb.Compare // nil: it is a put
}

// dependencies calls f with each one of a request, whichever branches it will take.
func dependencies(r *pb.InternalRaftRequest, f func(dependency)) {
	if r.GetPut().GetIgnoreValue() {
		f(dependency{key: r.Put.Key})
	} else if r.GetPut() == nil && r.GetTxn() != nil {
		txnDependencies(r.Txn, f)
	}
}

func txnDependencies(r *pb.TxnRequest, f func(dependency)) {
	for _, c := range r.GetCompare() {
		if c.GetTarget() == pb.Compare_VALUE {
			f(dependency{c.Key, c.RangeEnd, c})
		}
	}
	for _, ops := range [...][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			if put := op.GetRequestPut(); put.GetIgnoreValue() {
				f(dependency{key: put.Key})
			} else if nested := op.GetRequestTxn(); nested != nil {
				txnDependencies(nested, f)
			}
		}
	}
}

// onLong says whether a long value may have to be read for it. One that is compared for equality
// with a short value differs by its size.
func (d dependency) onLong(long int) bool {
	return d.compare == nil || !isEquality(d.compare) || len(d.compare.GetValue()) >= long
}

func isEquality(c *pb.Compare) bool {
	return c.GetResult() == pb.Compare_EQUAL || c.GetResult() == pb.Compare_NOT_EQUAL
}

// NeedsFindings says whether a request must go through a Finder before it is proposed, and
// whether that may wait for the disk or take long.
func (m *Machine) NeedsFindings(r *pb.InternalRaftRequest) (needs, slow bool) {
	dependencies(r, func(d dependency) {
		if !d.onLong(longFrom(m.store)) {
			return
		}
		rd := m.reader()
		v := rd.get(d.key, rd.rev)
		needs, slow = true, slow || len(d.end) > 0 || v != nil && !m.store.InMemory(v)
	})
	return needs, slow
}

// LacksFindings says whether a request needs findings, and has none.
func (m *Machine) LacksFindings(r *pb.InternalRaftRequest) bool {
	needs, _ := m.NeedsFindings(r)
	return needs && len(r.ProtoReflect().GetUnknown()) == 0
}

// encode returns the findings of a request as its field.
func (f *findings) encode(r *pb.InternalRaftRequest) []byte {
	b := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(f.revision)), uint64(f.long))
	dependencies(r, func(on dependency) {
		if on.compare != nil {
			b = binary.AppendUvarint(b, uint64(len(f.runs[on.compare])))
			for _, s := range f.runs[on.compare] {
				b = append(codec.AppendString(b, s.from), byte(s.verdict))
			}
		}
	})
	b = binary.AppendUvarint(b, uint64(len(f.kept)))
	for _, k := range f.kept {
		b = codec.AppendString(binary.AppendUvarint(codec.AppendString(b, k.key), uint64(k.main)), k.value)
	}
	return protowire.AppendBytes(protowire.AppendTag(nil, findingsField, protowire.BytesType), b)
}

// findingsOf returns nil for a request without any. They share the request's memory.
func findingsOf(r *pb.InternalRaftRequest) (*findings, error) {
	unknown := r.ProtoReflect().GetUnknown()
	number, kind, n := protowire.ConsumeTag(unknown)
	if len(unknown) == 0 || number != findingsField || kind != protowire.BytesType {
		return nil, nil
	}
	field := codec.NewDecoder(unknown[n:])
	d := codec.NewDecoder(field.Bytes())
	f := &findings{
		revision: int64(d.Uvarint()), long: int(min(d.Uvarint(), noneLong)),
		runs: map[*pb.Compare][]run{},
	}
	dependencies(r, func(on dependency) {
		if on.compare != nil {
			for range d.Count() {
				s := run{d.Bytes(), verdict(d.Byte())}
				f.runs[on.compare] = append(f.runs[on.compare], s)
			}
		}
	})
	for range d.Count() {
		f.kept = append(f.kept, keptValue{key: d.Bytes(), main: int64(d.Uvarint()), value: d.Bytes()})
	}
	if field.Err() != nil || d.Err() != nil {
		return nil, errUnknownRequest
	}
	return f, nil
}

// longFrom is the size in bytes from which on this member calls a value long.
func longFrom(s *store.Store) int { return cmp.Or(s.LongFrom(), noneLong) }
