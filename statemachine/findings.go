package statemachine

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/detcd/detcd/statemachine/format"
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
//	        for each compare of values, in the order of dependencies: varint number of versions
//	        that fail it, and for each: key, varint revision
//	varint  number of kept values, and for each: key, varint revision, value

// findingsField is the number of that field, far from etcd's own.
const findingsField = 9000

const (
	// failingMost is after how many versions that fail a compare the proposer stops reading. One is
	// enough, as long as it is not changed before the entry is applied.
	failingMost = 8
	// findingsBytesMost bounds what findings add to an entry. A request that needs more has
	// findings by which no value is long, and all members read on the spot.
	findingsBytesMost = 16 << 20
	noneLong          = math.MaxInt32
)

// ErrPutOff is the result of a request that depends on a long value which has changed since its
// findings were made. It has had no effect, and is to be proposed again with new ones.
var ErrPutOff = errors.New("statemachine: a value has changed since the proposer read it")

// findings are what a proposer has read for one request.
type findings struct {
	revision int64
	long     int
	// failing are the versions that fail each compare. With fewer than failingMost, all others pass.
	failing map[*pb.Compare][]versionName
	kept    []versionName
}

// versionName is a version of a key, with its value where that is kept.
type versionName struct {
	key, value []byte
	main       int64
}

func (n versionName) is(v *store.Version) bool {
	return n.main == v.Main() && bytes.Equal(n.key, v.Key())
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

// NeedsFindings says whether a request must go through View.WithFindings before it is proposed, and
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

// WithFindings reads the long values that a put or a transaction depends on, one at a time, and
// returns the request to propose. Its error is a ValueError.
//
// Older format versions have no place for findings. The values are read all the same, so that no
// entry is made that this member can't apply.
func (v *View) WithFindings(r *pb.InternalRaftRequest) (*pb.InternalRaftRequest, error) {
	encoded, damage := v.keys.find(r)
	if len(damage) > 0 {
		return nil, damage[0]
	}
	with := &pb.InternalRaftRequest{Header: r.Header, ID: r.ID, Put: r.Put, Txn: r.Txn}
	if v.format >= format.Findings {
		field := protowire.AppendTag(nil, findingsField, protowire.BytesType)
		with.ProtoReflect().SetUnknown(protowire.AppendBytes(field, encoded))
	}
	return with, nil
}

// Damage returns the values that can't be read, and that requests without findings may depend on.
// Apply would read them on the spot, when it is too late to wait for another member's copy.
func (m *Machine) Damage(e *Envelope) (all []*ValueError) {
	if m.store.AllInMemory() {
		return nil
	}
	for _, r := range e.Requests {
		if _, slow := m.NeedsFindings(r); !slow {
			continue
		}
		if f, _ := findingsOf(r); f == nil || f.long == noneLong {
			rd := m.reader()
			_, damage := rd.find(r)
			all = append(all, damage...)
		}
	}
	return all
}

// finder makes the findings of one request.
type finder struct {
	decider        // without findings
	long, compared int
	compares, kept []byte // encoded
	keptKeys       map[string]bool
	damage         []*ValueError
}

// find returns the encoded findings of a request.
func (rd *reader) find(r *pb.InternalRaftRequest) (encoded []byte, damage []*ValueError) {
	f := finder{decider: decider{reader: *rd}, long: longFrom(rd.store), keptKeys: map[string]bool{}}
	dependencies(r, func(d dependency) {
		if d.compare != nil {
			f.compare(d)
		} else {
			f.keep(d.key)
		}
	})
	if len(f.compares)+len(f.kept) > findingsBytesMost {
		f.long, f.compares, f.kept, f.keptKeys = noneLong, make([]byte, f.compared), nil, nil
	}
	encoded = binary.AppendUvarint(binary.AppendUvarint(nil, uint64(rd.rev)), uint64(f.long))
	encoded = binary.AppendUvarint(append(encoded, f.compares...), uint64(len(f.keptKeys)))
	return append(encoded, f.kept...), f.damage
}

func (f *finder) compare(d dependency) {
	f.compared++
	var failing []byte
	count := 0
	if d.onLong(f.long) {
		f.each(newSpan(d.key, d.end), func(v *store.Version) bool {
			passes, err := f.passes(d.compare, v)
			if f.read(err) && !passes {
				failing, count = appendVersionName(failing, v), count+1
			}
			return count < failingMost
		})
	}
	f.compares = append(binary.AppendUvarint(f.compares, uint64(count)), failing...)
}

func (f *finder) keep(key []byte) {
	v := f.get(key, f.rev)
	if v == nil || v.ValueSize() < f.long || f.keptKeys[string(key)] {
		return
	}
	f.keptKeys[string(key)] = true
	value, err := f.store.Value(v)
	if f.read(err) && len(f.kept) <= findingsBytesMost {
		f.kept = appendString(appendVersionName(f.kept, v), value)
	}
}

// read says whether a value was read, and notes it if not. All damage is to be found in one go.
func (f *finder) read(err error) bool {
	if unread := (*ValueError)(nil); errors.As(err, &unread) {
		f.damage = append(f.damage, unread)
	}
	return err == nil
}

func appendVersionName(b []byte, v *store.Version) []byte {
	return binary.AppendUvarint(appendString(b, v.Key()), uint64(v.Main()))
}

func (d *decoder) versionName() versionName {
	return versionName{key: d.bytes(), main: int64(d.uvarint())}
}

// findingsOf returns nil for a request without any. They share the request's memory.
func findingsOf(r *pb.InternalRaftRequest) (*findings, error) {
	unknown := r.ProtoReflect().GetUnknown()
	number, kind, n := protowire.ConsumeTag(unknown)
	if len(unknown) == 0 || number != findingsField || kind != protowire.BytesType {
		return nil, nil
	}
	field := decoder{b: unknown[n:]}
	d := decoder{b: field.bytes()}
	f := &findings{
		revision: int64(d.uvarint()), long: int(min(d.uvarint(), noneLong)),
		failing: map[*pb.Compare][]versionName{},
	}
	dependencies(r, func(on dependency) {
		if on.compare != nil {
			for range d.count() {
				f.failing[on.compare] = append(f.failing[on.compare], d.versionName())
			}
		}
	})
	for range d.count() {
		kept := d.versionName()
		kept.value = d.bytes()
		f.kept = append(f.kept, kept)
	}
	if field.err() != nil || d.err() != nil {
		return nil, errUnknownRequest
	}
	return f, nil
}

// longFrom is the size in bytes from which on this member calls a value long.
func longFrom(s *store.Store) int { return cmp.Or(s.LongFrom(), noneLong) }
