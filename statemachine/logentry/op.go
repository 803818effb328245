package logentry

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// Puts, ranges, deletes and transactions are encoded and decoded without package proto, which
// takes more time than applying them does. The wire format is the same.

// opFields are the fields of a put, a range or a delete. In each, fields 1 and 2 are bytes, and all
// later ones are numbers, without a gap.
type opFields struct {
	key, second []byte
	ints        [rangeInts]int64
	n           int // of ints
}

const (
	firstIntField                  = 3
	putInts, rangeInts, deleteInts = 4, 11, 1
)

func (f *opFields) setPut(r *pb.PutRequest) {
	f.key = r.Key
	f.second = r.Value
	f.n = copy(f.ints[:], []int64{r.Lease, bit(r.PrevKv), bit(r.IgnoreValue), bit(r.IgnoreLease)})
}

func (f *opFields) setRange(r *pb.RangeRequest) {
	f.key = r.Key
	f.second = r.RangeEnd
	f.n = copy(f.ints[:], []int64{
		r.Limit, r.Revision, int64(r.SortOrder), int64(r.SortTarget),
		bit(r.Serializable), bit(r.KeysOnly), bit(r.CountOnly),
		r.MinModRevision, r.MaxModRevision, r.MinCreateRevision, r.MaxCreateRevision,
	})
}

func (f *opFields) setDelete(r *pb.DeleteRangeRequest) {
	f.key = r.Key
	f.second = r.RangeEnd
	f.n = copy(f.ints[:], []int64{bit(r.PrevKv)})
}

func bit(set bool) int64 {
	if set {
		return 1
	}
	return 0
}

func (f *opFields) size() int {
	size := pbfield.BytesSize(len(f.key)) + pbfield.BytesSize(len(f.second))
	for _, n := range f.ints[:f.n] {
		size += pbfield.IntSize(n)
	}
	return size
}

func (f *opFields) append(b []byte) []byte {
	b = pbfield.AppendBytes(pbfield.AppendBytes(b, 1, f.key), 2, f.second)
	for i, n := range f.ints[:f.n] {
		b = pbfield.AppendInt(b, byte(firstIntField+i), n)
	}
	return b
}

// Decoding says how far a message was decoded. The larger of two is the worse.
type Decoding uint8

const (
	// Exact means that the message equals that of proto.Unmarshal.
	Exact Decoding = iota
	// Trimmed is like Exact, but unknown fields were dropped.
	Trimmed
	// Failed means that the input is malformed or, for a transaction, unusual. The message is then
	// incomplete.
	Failed
)

// decode reads a message with so many number fields into f, which must be zero.
func (f *opFields) decode(data []byte, ints uint64) (d Decoding) {
	r := pbfield.Read(data)
	for r.Next() {
		switch i := r.Field - (pbfield.Int | firstIntField); {
		case r.Field == pbfield.Bytes|1:
			f.key = pbfield.NilIfEmpty(r.Bytes)
		case r.Field == pbfield.Bytes|2:
			f.second = pbfield.NilIfEmpty(r.Bytes)
		case i < ints:
			f.ints[i] = r.Int
		default:
			d = Trimmed
		}
	}
	if r.Bad {
		return Failed
	}
	return d
}

// DecodePut decodes a put, which then shares data's memory.
func DecodePut(data []byte, r *pb.PutRequest) Decoding {
	var f opFields
	d := f.decode(data, putInts)
	r.Key = f.key
	r.Value = f.second
	r.Lease = f.ints[0]
	r.PrevKv = f.ints[1] != 0
	r.IgnoreValue = f.ints[2] != 0
	r.IgnoreLease = f.ints[3] != 0
	return d
}

// DecodeRange is like DecodePut.
func DecodeRange(data []byte, r *pb.RangeRequest) Decoding {
	var f opFields
	d := f.decode(data, rangeInts)
	r.Key = f.key
	r.RangeEnd = f.second
	r.Limit = f.ints[0]
	r.Revision = f.ints[1]
	r.SortOrder = pb.RangeRequest_SortOrder(f.ints[2])
	r.SortTarget = pb.RangeRequest_SortTarget(f.ints[3])
	r.Serializable = f.ints[4] != 0
	r.KeysOnly = f.ints[5] != 0
	r.CountOnly = f.ints[6] != 0
	r.MinModRevision = f.ints[7]
	r.MaxModRevision = f.ints[8]
	r.MinCreateRevision = f.ints[9]
	r.MaxCreateRevision = f.ints[10]
	return d
}

func decodeDelete(data []byte, r *pb.DeleteRangeRequest) Decoding {
	var f opFields
	d := f.decode(data, deleteInts)
	r.Key = f.key
	r.RangeEnd = f.second
	r.PrevKv = f.ints[0] != 0
	return d
}
