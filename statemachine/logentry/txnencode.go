package logentry

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// txnEncoder encodes one transaction exactly as proto.Marshal does: first measure, then append.
type txnEncoder struct {
	// nested holds the sizes of the nested transactions, in the order of their appearance.
	nested []int
	// unusual is set if a message is missing or has unknown fields. Package proto handles those.
	unusual bool
}

// measure returns the size of a request's transaction. It returns false if there is none, or if the
// request is left to package proto.
func (e *txnEncoder) measure(r *pb.InternalRaftRequest) (size int, ok bool) {
	if r.GetTxn() == nil || r.ID != 0 || r.Header != nil || !e.isUsual(r) {
		return 0, false
	}
	size = e.txnSize(r.Txn)
	return size, !e.unusual
}

func (e *txnEncoder) isUsual(m proto.Message) bool {
	r := m.ProtoReflect()
	e.unusual = e.unusual || !r.IsValid() || len(r.GetUnknown()) > 0
	return !e.unusual
}

func (e *txnEncoder) txnSize(r *pb.TxnRequest) (size int) {
	if !e.isUsual(r) {
		return 0
	}
	for _, c := range r.Compare {
		if e.isUsual(c) {
			size += pbfield.MessageSize(compareSize(c))
		}
	}
	for _, ops := range [...][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range ops {
			size += pbfield.MessageSize(pbfield.MessageSize(e.requestSize(op)))
		}
	}
	return size
}

// requestSize returns the size of the request within op.
func (e *txnEncoder) requestSize(op *pb.RequestOp) int {
	if !e.isUsual(op) {
		return 0
	}
	if r := op.GetRequestTxn(); r != nil {
		i := len(e.nested)
		e.nested = append(e.nested, 0)
		size := e.txnSize(r)
		e.nested[i] = size
		return size
	}
	var f opFields
	_, request := f.setOp(op)
	e.unusual = request == nil || !e.isUsual(request)
	return f.size()
}

// setOp sets f to the put, range or delete within op, and returns its field number and message.
func (f *opFields) setOp(op *pb.RequestOp) (field byte, request proto.Message) {
	if r := op.GetRequestPut(); r != nil {
		f.setPut(r)
		return opPut, r
	}
	if r := op.GetRequestRange(); r != nil {
		f.setRange(r)
		return opRange, r
	}
	if r := op.GetRequestDeleteRange(); r != nil {
		f.setDelete(r)
		return opDelete, r
	}
	return 0, nil
}

// append appends the fields of the transaction that was measured.
func (e *txnEncoder) append(b []byte, r *pb.TxnRequest) []byte {
	for _, c := range r.Compare {
		b = appendCompare(pbfield.BeginMessage(b, txnCompare, compareSize(c)), c)
	}
	for _, op := range r.Success {
		b = e.appendOp(b, txnSuccess, op)
	}
	for _, op := range r.Failure {
		b = e.appendOp(b, txnFailure, op)
	}
	return b
}

func (e *txnEncoder) appendOp(b []byte, branch byte, op *pb.RequestOp) []byte {
	begin := func(field byte, size int) []byte {
		b := pbfield.BeginMessage(b, branch, pbfield.MessageSize(size))
		return pbfield.BeginMessage(b, field, size)
	}
	if r := op.GetRequestTxn(); r != nil {
		size := e.nested[0]
		e.nested = e.nested[1:]
		return e.append(begin(opTxn, size), r)
	}
	var f opFields
	field, _ := f.setOp(op)
	return f.append(begin(field, f.size()))
}

// operandOf returns the field number and the value of a compare's target_union. Unlike other
// fields, it is encoded even if it is zero. A value's number is its length.
func operandOf(c *pb.Compare) (field protowire.Number, number int64) {
	switch u := c.TargetUnion.(type) {
	case *pb.Compare_Version:
		return compareVersion, u.Version
	case *pb.Compare_CreateRevision:
		return compareCreate, u.CreateRevision
	case *pb.Compare_ModRevision:
		return compareMod, u.ModRevision
	case *pb.Compare_Value:
		return compareValue, int64(len(u.Value))
	case *pb.Compare_Lease:
		return compareLease, u.Lease
	}
	return 0, 0
}

func compareSize(c *pb.Compare) int {
	size := pbfield.IntSize(int64(c.Result)) + pbfield.IntSize(int64(c.Target))
	size += pbfield.BytesSize(len(c.Key))
	if len(c.RangeEnd) > 0 {
		size += protowire.SizeTag(compareRangeEnd) + protowire.SizeBytes(len(c.RangeEnd))
	}
	if field, number := operandOf(c); field != 0 {
		size += 1 + protowire.SizeVarint(uint64(number)) + len(c.GetValue())
	}
	return size
}

// appendCompare puts target_union last, as package proto does with a oneof.
func appendCompare(b []byte, c *pb.Compare) []byte {
	b = pbfield.AppendInt(b, compareResult, int64(c.Result))
	b = pbfield.AppendInt(b, compareTarget, int64(c.Target))
	b = pbfield.AppendBytes(b, compareKey, c.Key)
	if len(c.RangeEnd) > 0 {
		b = protowire.AppendTag(b, compareRangeEnd, protowire.BytesType)
		b = protowire.AppendBytes(b, c.RangeEnd)
	}
	switch field, number := operandOf(c); field {
	case 0:
		return b
	case compareValue:
		return pbfield.AppendMessage(b, compareValue, c.GetValue())
	default:
		b = protowire.AppendTag(b, field, protowire.VarintType)
		return protowire.AppendVarint(b, uint64(number))
	}
}
