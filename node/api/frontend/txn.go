package frontend

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"

	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/pbfield"
)

// decodeTxn decodes a transaction as decodePut does a put. It returns false for unusual input,
// which is left to the library.
func decodeTxn(data []byte, m *pb.TxnRequest) bool {
	return logentry.DecodeTxn(data, m) != logentry.Failed
}

// encodePuts encodes the response to a transaction of only puts, without prev_kv. It returns nil
// for any other.
func encodePuts(m *pb.TxnResponse) mem.BufferSlice {
	const succeeded, responses, responsePut = 2, 3, 2 // field numbers
	for _, op := range m.GetResponses() {
		if put := op.GetResponsePut(); put.GetHeader() == nil || put.PrevKv != nil {
			return nil
		}
	}
	b := make([]byte, 0, maxHeaderLen+2+len(m.GetResponses())*(4+maxHeaderLen))
	if h := m.GetHeader(); h != nil {
		b = headerOf(h).append(b)
	}
	b = pbfield.AppendBool(b, succeeded, m.GetSucceeded())
	for _, op := range m.GetResponses() {
		b = pbfield.BeginMessage(pbfield.BeginMessage(b, responses, 0), responsePut, 0)
		start := len(b)
		b = headerOf(op.GetResponsePut().Header).append(b)
		b[start-3], b[start-1] = byte(len(b)-start+2), byte(len(b)-start) // both are below 128
	}
	return mem.BufferSlice{mem.SliceBuffer(b)}
}

// hasTooManyOps applies etcd's limit to an encoded transaction, as decoding expands a two-byte
// operation to a hundred bytes.
func hasTooManyOps(data []byte, limit int) bool {
	var counts [3]int
	for r := pbfield.Read(data); r.Next(); {
		if r.Field >= pbfield.Bytes|1 && r.Field <= pbfield.Bytes|3 {
			counts[r.Field-(pbfield.Bytes|1)]++
		}
	}
	limit -= slices.Max(counts[:])
	if limit < 0 {
		return true
	}
	for r := pbfield.Read(data); r.Next(); {
		isOp := r.Field == pbfield.Bytes|2 || r.Field == pbfield.Bytes|3
		for op := pbfield.Read(r.Bytes); isOp && op.Next(); {
			if op.Field == pbfield.Bytes|4 && hasTooManyOps(op.Bytes, limit) {
				return true
			}
		}
	}
	return false
}

// hasWrites reports whether an encoded transaction contains a put or a delete. A large one must
// have passed hasTooManyOps, which bounds its depth.
func hasWrites(data []byte) bool {
	for r := pbfield.Read(data); r.Next(); {
		isOp := r.Field == pbfield.Bytes|2 || r.Field == pbfield.Bytes|3
		for op := pbfield.Read(r.Bytes); isOp && op.Next(); {
			if op.Field == pbfield.Bytes|2 || op.Field == pbfield.Bytes|3 ||
				op.Field == pbfield.Bytes|4 && hasWrites(op.Bytes) {
				return true
			}
		}
	}
	return false
}
