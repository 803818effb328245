package logentry

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// Field numbers of TxnRequest, RequestOp and Compare.
const (
	txnCompare, txnSuccess, txnFailure = 1, 2, 3

	opRange, opPut, opDelete, opTxn = 1, 2, 3, 4

	compareResult, compareTarget, compareKey                              = 1, 2, 3
	compareVersion, compareCreate, compareMod, compareValue, compareLease = 4, 5, 6, 7, 8
	compareRangeEnd                                                       = 64
)

// DecodeTxn decodes a transaction into r, which must be empty, and then shares data's memory. If it
// fails, proto.Unmarshal must decide.
func DecodeTxn(data []byte, r *pb.TxnRequest) Decoding { return new(txnDecoder).decode(1, data, r) }

// decodeTxnRequest decodes a request that has only a transaction, and perhaps its read set. For any
// other input it returns nil, so that proto.Unmarshal can handle it.
func decodeTxnRequest(data []byte) *pb.InternalRaftRequest {
	r := pbfield.Read(data)
	if !r.Next() || r.Field != pbfield.Bytes|requestTxn {
		return nil
	}
	body, readSet := r.Bytes, r.Rest()
	if len(readSet) > 0 && !isReadSet(readSet) {
		return nil
	}
	var all struct {
		request pb.InternalRaftRequest
		txn     pb.TxnRequest
		decoder txnDecoder
	}
	if all.decoder.decode(1, body, &all.txn) != Exact {
		return nil
	}
	all.request.Txn = &all.txn
	if len(readSet) > 0 {
		all.request.ProtoReflect().SetUnknown(readSet)
	}
	return &all.request
}

// onlyField returns the field of a message that has exactly one, and otherwise 0.
func onlyField(message []byte) (field uint64, body []byte) {
	r := pbfield.Read(message)
	if !r.Next() {
		return 0, nil
	}
	field, body = r.Field, r.Bytes
	if r.Next() || r.Bad {
		return 0, nil
	}
	return field, body
}

// txnDecoder holds the memory of a decoded transaction. Nearly every Kubernetes write has one
// compare, one put and at most one get, which need no further allocation.
type txnDecoder struct {
	compares     slab[compareMessage]
	puts         slab[opMessage[pb.RequestOp_RequestPut, pb.PutRequest]]
	ranges       slab[opMessage[pb.RequestOp_RequestRange, pb.RangeRequest]]
	compareLists slab[*pb.Compare]
	opLists      [2]slab[*pb.RequestOp] // success and failure
}

type compareMessage struct {
	compare pb.Compare
	mod     pb.Compare_ModRevision
}

// opMessage holds the three messages of an operation.
type opMessage[Wrapper, Request any] struct {
	op      pb.RequestOp
	wrapper Wrapper
	request Request
}

// slab hands out elements from allocations of increasing size. It contains the first element.
type slab[T any] struct {
	first [1]T
	free  []T
	taken int
}

func (s *slab[T]) take(n int) []T {
	if n == 0 {
		return nil
	}
	if s.taken == 0 {
		s.free = s.first[:]
	}
	if len(s.free) < n {
		s.free = make([]T, max(n, min(s.taken, slabLen.Get())))
	}
	taken := s.free[:n:n]
	s.free = s.free[n:]
	s.taken += n
	return taken
}

func (t *txnDecoder) decode(depth int, data []byte, m *pb.TxnRequest) (d Decoding) {
	var counts [txnFailure + 1]int
	r := pbfield.Read(data)
	for r.Next() {
		if r.Field < pbfield.Bytes|txnCompare || r.Field > pbfield.Bytes|txnFailure {
			return Failed
		}
		counts[r.Field-pbfield.Bytes]++
	}
	if r.Bad || depth > MaxTxnDepth {
		return Failed
	}
	m.Compare = t.compareLists.take(counts[txnCompare])[:0]
	m.Success = t.opLists[0].take(counts[txnSuccess])[:0]
	m.Failure = t.opLists[1].take(counts[txnFailure])[:0]
	for r = pbfield.Read(data); d != Failed && r.Next(); {
		if r.Field == pbfield.Bytes|txnCompare {
			c := &t.compares.take(1)[0]
			d = max(d, c.decode(r.Bytes))
			m.Compare = append(m.Compare, &c.compare)
			continue
		}
		op, opDecoding := t.decodeOp(depth, r.Bytes)
		d = max(d, opDecoding)
		if r.Field == pbfield.Bytes|txnSuccess {
			m.Success = append(m.Success, op)
		} else {
			m.Failure = append(m.Failure, op)
		}
	}
	return d
}

func (t *txnDecoder) decodeOp(depth int, data []byte) (*pb.RequestOp, Decoding) {
	switch field, body := onlyField(data); field {
	case pbfield.Bytes | opRange:
		m := &t.ranges.take(1)[0]
		m.op.Request = &m.wrapper
		m.wrapper.RequestRange = &m.request
		return &m.op, DecodeRange(body, &m.request)
	case pbfield.Bytes | opPut:
		m := &t.puts.take(1)[0]
		m.op.Request = &m.wrapper
		m.wrapper.RequestPut = &m.request
		return &m.op, DecodePut(body, &m.request)
	case pbfield.Bytes | opDelete:
		m := new(opMessage[pb.RequestOp_RequestDeleteRange, pb.DeleteRangeRequest])
		m.op.Request = &m.wrapper
		m.wrapper.RequestDeleteRange = &m.request
		return &m.op, decodeDelete(body, &m.request)
	case pbfield.Bytes | opTxn:
		m := new(opMessage[pb.RequestOp_RequestTxn, pb.TxnRequest])
		m.op.Request = &m.wrapper
		m.wrapper.RequestTxn = &m.request
		return &m.op, t.decode(depth+1, body, &m.request)
	}
	return nil, Failed
}

func (m *compareMessage) decode(data []byte) Decoding {
	c := &m.compare
	r := pbfield.Read(data)
	for r.Next() {
		switch r.Field {
		case pbfield.Int | compareResult:
			c.Result = pb.Compare_CompareResult(r.Int)
		case pbfield.Int | compareTarget:
			c.Target = pb.Compare_CompareTarget(r.Int)
		case pbfield.Bytes | compareKey:
			c.Key = pbfield.NilIfEmpty(r.Bytes)
		case pbfield.Int | compareVersion:
			c.TargetUnion = &pb.Compare_Version{Version: r.Int}
		case pbfield.Int | compareCreate:
			c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: r.Int}
		case pbfield.Int | compareMod:
			m.mod.ModRevision = r.Int
			c.TargetUnion = &m.mod
		case pbfield.Bytes | compareValue:
			c.TargetUnion = &pb.Compare_Value{Value: r.Bytes}
		case pbfield.Int | compareLease:
			c.TargetUnion = &pb.Compare_Lease{Lease: r.Int}
		case pbfield.Bytes | compareRangeEnd:
			c.RangeEnd = pbfield.NilIfEmpty(r.Bytes)
		default:
			return Failed
		}
	}
	if r.Bad {
		return Failed
	}
	return Exact
}
