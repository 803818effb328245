package entry

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// Nearly all that Kubernetes writes is one kind of transaction: if a key was last changed at this
// revision, put it; else read it, or do nothing. That is coded by hand, as plain puts are.

// update is such a request with room for all its parts: one allocation in the place of some twenty.
type update struct {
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

// Field numbers of the messages in it.
const (
	requestTxn                            = 6
	txnCompare, txnSuccess, txnFailure    = 1, 2, 3
	compareTarget, compareKey, compareMod = 2, 3, 6
	opRange, opPut, rangeKey              = 1, 2, 1
)

// decodeUpdate reads such a request as proto.Marshal writes it, sharing data's memory. It returns
// nil for anything else, which is proto.Unmarshal's to judge.
func decodeUpdate(data []byte) *pb.InternalRaftRequest {
	compare, rest := firstField(onlyField(data, requestTxn), txnCompare)
	success, failure := firstField(rest, txnSuccess)
	put := onlyField(success, opPut)
	read := onlyField(onlyField(onlyField(failure, txnFailure), opRange), rangeKey)
	compare, ofMod := bytes.CutPrefix(compare, []byte{compareTarget << 3, byte(pb.Compare_MOD)})
	key, compare := firstField(compare, compareKey)
	compare, withMod := bytes.CutPrefix(compare, []byte{compareMod << 3})
	revision, size := protowire.ConsumeVarint(compare)
	if !ofMod || !withMod || size != len(compare) || len(key) == 0 || put == nil || len(failure) > 0 && len(read) == 0 {
		return nil
	}
	u := &update{}
	if !u.decodePut(put) {
		return nil
	}
	u.revision.ModRevision = int64(revision)
	u.compare.Target, u.compare.Key, u.compare.TargetUnion = pb.Compare_MOD, key, &u.revision
	u.putOp.RequestPut, u.ops[0].Request = &u.put, &u.putOp
	u.compares[0], u.branches[0] = &u.compare, &u.ops[0]
	u.request.Txn, u.txn.Compare, u.txn.Success = &u.txn, u.compares[:], u.branches[:1:1]
	if len(read) > 0 {
		u.read.Key, u.readOp.RequestRange, u.ops[1].Request = read, &u.read, &u.readOp
		u.branches[1], u.txn.Failure = &u.ops[1], u.branches[1:]
	}
	return &u.request
}

// updateFields are all that such a request says.
type updateFields struct {
	key      []byte
	revision int64
	put      *pb.PutRequest
	read     []byte // the key that is read if the comparison fails; nil: none is
}

// fieldsOfUpdate is false for a request of another form, and for one that says anything more.
func fieldsOfUpdate(r *pb.InternalRaftRequest) (u updateFields, is bool) {
	t := r.GetTxn()
	if t == nil || r.ID != 0 || r.Header != nil {
		return u, false
	}
	if len(t.Compare) != 1 || len(t.Success) != 1 || len(t.Failure) > 1 {
		return u, false
	}
	c, put := t.Compare[0], t.Success[0].GetRequestPut()
	revision, _ := c.GetTargetUnion().(*pb.Compare_ModRevision)
	if revision == nil || put == nil || !allKnown(r, t, c, t.Success[0], put) {
		return u, false
	}
	u = updateFields{key: c.Key, revision: revision.ModRevision, put: put}
	if len(t.Failure) == 1 {
		read := t.Failure[0].GetRequestRange()
		if u.read = read.GetKey(); len(u.read) == 0 || !namesOnlyKey(read) || !allKnown(t.Failure[0], read) {
			return u, false
		}
	}
	return u, c.Result == pb.Compare_EQUAL && c.Target == pb.Compare_MOD && len(c.RangeEnd) == 0
}

// allKnown says that the messages have no fields of a later API.
func allKnown(messages ...proto.Message) bool {
	for _, m := range messages {
		if len(m.ProtoReflect().GetUnknown()) > 0 {
			return false
		}
	}
	return true
}

func namesOnlyKey(r *pb.RangeRequest) bool {
	return len(r.RangeEnd) == 0 && r.Limit == 0 && r.Revision == 0 && r.SortOrder == 0 &&
		r.SortTarget == 0 && !r.Serializable && !r.KeysOnly && !r.CountOnly &&
		r.MinModRevision == 0 && r.MaxModRevision == 0 && r.MinCreateRevision == 0 && r.MaxCreateRevision == 0
}

// sizes are those of the encoded messages within the request. read is 0 where there is none.
func (u *updateFields) sizes() (txn, compare, put, read int) {
	compare = 2 + pbfield.BytesSize(len(u.key)) + 1 + protowire.SizeVarint(uint64(u.revision))
	put, read = sizeOfPut(u.put), pbfield.BytesSize(len(u.read))
	txn = pbfield.MessageSize(compare) + pbfield.MessageSize(pbfield.MessageSize(put))
	if read > 0 {
		txn += pbfield.MessageSize(pbfield.MessageSize(read))
	}
	return txn, compare, put, read
}

// append encodes the request as proto.Marshal would, with its length before it.
func (u *updateFields) append(out []byte) []byte {
	txn, compare, put, read := u.sizes()
	out = protowire.AppendVarint(out, uint64(pbfield.MessageSize(txn)))
	out = pbfield.BeginMessage(pbfield.BeginMessage(out, requestTxn, txn), txnCompare, compare)
	out = append(out, compareTarget<<3, byte(pb.Compare_MOD))
	out = pbfield.AppendBytes(out, compareKey, u.key)
	out = protowire.AppendVarint(append(out, compareMod<<3), uint64(u.revision))
	out = pbfield.BeginMessage(out, txnSuccess, pbfield.MessageSize(put))
	out = pbfield.BeginMessage(out, opPut, put)
	if out = appendPutFields(out, u.put); read == 0 {
		return out
	}
	out = pbfield.BeginMessage(out, txnFailure, pbfield.MessageSize(read))
	out = pbfield.BeginMessage(out, opRange, read)
	return pbfield.AppendBytes(out, rangeKey, u.read)
}

// firstField returns the bytes of the field that a message begins with, and what follows it. Both
// are nil where it begins with another one.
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

// onlyField is firstField for a message that has no other one.
func onlyField(message []byte, number byte) []byte {
	if field, rest := firstField(message, number); len(rest) == 0 {
		return field
	}
	return nil
}
