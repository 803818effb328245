package frontend

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// decodeTxn decodes a transaction of puts and ranges, as Kubernetes sends for writes. It returns
// false for anything else, such as a nested transaction, which is left to the library. The
// message's slices refer to data.
func decodeTxn(data []byte, m *pb.TxnRequest) bool {
	r, ok := pbfield.Read(data), true
	for ok && r.Next() {
		switch r.Field {
		case pbfield.Bytes | 1:
			c := &pb.Compare{}
			m.Compare, ok = append(m.Compare, c), readCompare(r.Bytes, c)
		case pbfield.Bytes | 2:
			op := &pb.RequestOp{}
			m.Success, ok = append(m.Success, op), readOp(r.Bytes, op)
		case pbfield.Bytes | 3:
			op := &pb.RequestOp{}
			m.Failure, ok = append(m.Failure, op), readOp(r.Bytes, op)
		default:
			return false
		}
	}
	return ok && !r.Bad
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

func readCompare(data []byte, c *pb.Compare) bool {
	r := pbfield.Read(data)
	for r.Next() {
		switch r.Field {
		case pbfield.Int | 1:
			c.Result = pb.Compare_CompareResult(r.Int)
		case pbfield.Int | 2:
			c.Target = pb.Compare_CompareTarget(r.Int)
		case pbfield.Bytes | 3:
			c.Key = r.Bytes
		case pbfield.Int | 4:
			c.TargetUnion = &pb.Compare_Version{Version: r.Int}
		case pbfield.Int | 5:
			c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: r.Int}
		case pbfield.Int | 6:
			c.TargetUnion = &pb.Compare_ModRevision{ModRevision: r.Int}
		case pbfield.Bytes | 7:
			c.TargetUnion = &pb.Compare_Value{Value: r.Bytes}
		case pbfield.Int | 8:
			c.TargetUnion = &pb.Compare_Lease{Lease: r.Int}
		case pbfield.Bytes | 64:
			c.RangeEnd = r.Bytes
		default:
			return false
		}
	}
	return !r.Bad
}

// readOp decodes a RequestOp that has exactly one request.
func readOp(data []byte, op *pb.RequestOp) bool {
	r := pbfield.Read(data)
	if !r.Next() {
		return false
	}
	var err error
	switch r.Field {
	case pbfield.Bytes | 1:
		m := &pb.RangeRequest{}
		op.Request, err = &pb.RequestOp_RequestRange{RequestRange: m}, decodeRange(r.Bytes, m)
	case pbfield.Bytes | 2:
		m := &pb.PutRequest{}
		op.Request, err = &pb.RequestOp_RequestPut{RequestPut: m}, decodePut(r.Bytes, m)
	default:
		return false
	}
	return err == nil && !r.Next() && !r.Bad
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
