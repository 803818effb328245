package logentry

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// Nearly every Kubernetes write is the same compare-and-swap transaction, called an update here: if
// the key has a given mod revision, put it; otherwise get it, or do nothing. Like plain puts,
// updates are encoded and decoded without package proto.

// updateRequest holds all messages of an update, so that they take one allocation instead of about
// twenty.
type updateRequest struct {
	putRequest
	txn      pb.TxnRequest
	compare  pb.Compare
	revision pb.Compare_ModRevision
	read     pb.RangeRequest
	putOp    pb.RequestOp_RequestPut
	readOp   pb.RequestOp_RequestRange
	ops      [2]pb.RequestOp
	compares [1]*pb.Compare
	branches [2]*pb.RequestOp
}

// Field numbers of the messages in an update.
const (
	requestTxn    = 6
	txnCompare    = 1
	txnSuccess    = 2
	txnFailure    = 3
	compareTarget = 2
	compareKey    = 3
	compareMod    = 6
	opRange       = 1
	opPut         = 2
	rangeKey      = 1
)

// decodeUpdate decodes an update in the form that proto.Marshal writes. The result shares data's
// memory. For any other input it returns nil, so that proto.Unmarshal can handle it.
func decodeUpdate(data []byte) *pb.InternalRaftRequest {
	compare, rest := firstField(onlyField(data, requestTxn), txnCompare)
	success, failure := firstField(rest, txnSuccess)
	put := onlyField(success, opPut)
	read := onlyField(onlyField(onlyField(failure, txnFailure), opRange), rangeKey)
	compare, isMod := bytes.CutPrefix(compare, []byte{compareTarget << 3, byte(pb.Compare_MOD)})
	key, compare := firstField(compare, compareKey)
	compare, hasMod := bytes.CutPrefix(compare, []byte{compareMod << 3})
	revision, size := protowire.ConsumeVarint(compare)
	if !isMod || !hasMod || size != len(compare) {
		return nil
	}
	if len(key) == 0 || put == nil || len(failure) > 0 && len(read) == 0 {
		return nil
	}
	u := &updateRequest{}
	ok := u.decodePut(put)
	if !ok {
		return nil
	}
	u.revision.ModRevision = int64(revision)
	u.compare.Target = pb.Compare_MOD
	u.compare.Key = key
	u.compare.TargetUnion = &u.revision
	u.putOp.RequestPut = &u.put
	u.ops[0].Request = &u.putOp
	u.compares[0] = &u.compare
	u.branches[0] = &u.ops[0]
	u.request.Txn = &u.txn
	u.txn.Compare = u.compares[:]
	u.txn.Success = u.branches[:1:1]
	if len(read) > 0 {
		u.read.Key = read
		u.readOp.RequestRange = &u.read
		u.ops[1].Request = &u.readOp
		u.branches[1] = &u.ops[1]
		u.txn.Failure = u.branches[1:]
	}
	return &u.request
}

// updateFields are the variable parts of an update.
type updateFields struct {
	key      []byte
	revision int64
	put      *pb.PutRequest
	read     []byte // the key that the failure branch gets, or nil
}

// asUpdate returns the fields of an update. It returns false if r has another shape, or sets any
// other field.
func asUpdate(r *pb.InternalRaftRequest) (u updateFields, ok bool) {
	t := r.GetTxn()
	if t == nil || r.ID != 0 || r.Header != nil {
		return u, false
	}
	if len(t.Compare) != 1 || len(t.Success) != 1 || len(t.Failure) > 1 {
		return u, false
	}
	c := t.Compare[0]
	put := t.Success[0].GetRequestPut()
	revision, _ := c.GetTargetUnion().(*pb.Compare_ModRevision)
	if revision == nil || put == nil || !noUnknownFields(r, t, c, t.Success[0], put) {
		return u, false
	}
	u = updateFields{key: c.Key, revision: revision.ModRevision, put: put}
	if len(t.Failure) == 1 {
		read := t.Failure[0].GetRequestRange()
		u.read = read.GetKey()
		if len(u.read) == 0 || !isPlainGet(read) || !noUnknownFields(t.Failure[0], read) {
			return u, false
		}
	}
	return u, c.Result == pb.Compare_EQUAL && c.Target == pb.Compare_MOD && len(c.RangeEnd) == 0
}

// noUnknownFields reports whether the messages are free of fields from a later API version.
func noUnknownFields(messages ...proto.Message) bool {
	for _, m := range messages {
		if len(m.ProtoReflect().GetUnknown()) > 0 {
			return false
		}
	}
	return true
}

func isPlainGet(r *pb.RangeRequest) bool {
	return len(r.RangeEnd) == 0 && r.Limit == 0 && r.Revision == 0 && r.SortOrder == 0 &&
		r.SortTarget == 0 && !r.Serializable && !r.KeysOnly && !r.CountOnly &&
		r.MinModRevision == 0 && r.MaxModRevision == 0 &&
		r.MinCreateRevision == 0 && r.MaxCreateRevision == 0
}

// sizes returns the encoded sizes of the nested messages. read is 0 without a failure branch.
func (u *updateFields) sizes() (txn, compare, put, read int) {
	compare = 2 + pbfield.BytesSize(len(u.key)) + 1 + protowire.SizeVarint(uint64(u.revision))
	put = putSize(u.put)
	read = pbfield.BytesSize(len(u.read))
	txn = pbfield.MessageSize(compare) + pbfield.MessageSize(pbfield.MessageSize(put))
	if read > 0 {
		txn += pbfield.MessageSize(pbfield.MessageSize(read))
	}
	return txn, compare, put, read
}

// append appends the update as proto.Marshal would encode it, prefixed with its length.
func (u *updateFields) append(out []byte) []byte {
	txn, compare, put, read := u.sizes()
	out = protowire.AppendVarint(out, uint64(pbfield.MessageSize(txn)))
	out = pbfield.BeginMessage(pbfield.BeginMessage(out, requestTxn, txn), txnCompare, compare)
	out = append(out, compareTarget<<3, byte(pb.Compare_MOD))
	out = pbfield.AppendBytes(out, compareKey, u.key)
	out = protowire.AppendVarint(append(out, compareMod<<3), uint64(u.revision))
	out = pbfield.BeginMessage(out, txnSuccess, pbfield.MessageSize(put))
	out = pbfield.BeginMessage(out, opPut, put)
	out = appendPutFields(out, u.put)
	if read == 0 {
		return out
	}
	out = pbfield.BeginMessage(out, txnFailure, pbfield.MessageSize(read))
	out = pbfield.BeginMessage(out, opRange, read)
	return pbfield.AppendBytes(out, rangeKey, u.read)
}

// firstField returns the contents of the first field of a message, and the bytes after it. Both are
// nil if the first field has another number.
func firstField(message []byte, number byte) (field, rest []byte) {
	if len(message) == 0 || message[0] != number<<3|byte(protowire.BytesType) {
		return nil, nil
	}
	field, size := protowire.ConsumeBytes(message[1:])
	if size < 0 {
		return nil, nil
	}
	return field[:len(field):len(field)], message[1+size:]
}

// onlyField is like firstField, but returns nil if the message has more fields.
func onlyField(message []byte, number byte) []byte {
	if field, rest := firstField(message, number); len(rest) == 0 {
		return field
	}
	return nil
}
