package entry

import (
	"encoding/binary"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// Plain puts, of which there are most, are coded by hand: as protobuf has them, without its costs.

// putRequest is a request with room for its put: one allocation for both, or for many.
type putRequest struct {
	request pb.InternalRaftRequest
	put     pb.PutRequest
}

// Field numbers of InternalRaftRequest and PutRequest that a plain put uses.
const (
	requestID      = 1
	requestPut     = 4
	putKey         = 1
	putValue       = 2
	putLease       = 3
	putPrevKv      = 4
	putIgnoreValue = 5
	putIgnoreLease = 6
)

// isPlainPut says that r has nothing but a put and an id, the form that is coded by hand.
func isPlainPut(r *pb.InternalRaftRequest) bool {
	return r.GetPut() != nil && r.Header == nil &&
		len(r.ProtoReflect().GetUnknown()) == 0 && len(r.Put.ProtoReflect().GetUnknown()) == 0
}

// appendPut encodes a plain put as proto.Marshal would, with its length before it.
func appendPut(out []byte, r *pb.InternalRaftRequest) []byte {
	size := sizeOfPut(r.Put)
	out = binary.AppendUvarint(out, uint64(pbfield.IntSize(int64(r.ID))+pbfield.MessageSize(size)))
	out = pbfield.AppendInt(out, requestID, int64(r.ID))
	return appendPutFields(pbfield.BeginMessage(out, requestPut, size), r.Put)
}

func sizeOfPut(p *pb.PutRequest) int {
	size := pbfield.BytesSize(len(p.Key)) + pbfield.BytesSize(len(p.Value)) + pbfield.IntSize(p.Lease)
	for _, flag := range [...]bool{p.PrevKv, p.IgnoreValue, p.IgnoreLease} {
		if flag {
			size += 2
		}
	}
	return size
}

func appendPutFields(out []byte, p *pb.PutRequest) []byte {
	out = pbfield.AppendBytes(out, putKey, p.Key)
	out = pbfield.AppendBytes(out, putValue, p.Value)
	out = pbfield.AppendInt(out, putLease, p.Lease)
	out = pbfield.AppendBool(out, putPrevKv, p.PrevKv)
	out = pbfield.AppendBool(out, putIgnoreValue, p.IgnoreValue)
	return pbfield.AppendBool(out, putIgnoreLease, p.IgnoreLease)
}

// decode reads a plain put, sharing data's memory. It says false, having changed nothing, for anything else, proto.Unmarshal's
// to judge: other fields, a repeated put (whose parts merge), malformed bytes.
func (p *putRequest) decode(data []byte) bool {
	var id uint64
	var put []byte
	r := pbfield.Read(data)
	for r.Next() {
		switch {
		case r.Field == pbfield.Int|requestID:
			id = uint64(r.Int)
		case r.Field == pbfield.Bytes|requestPut && put == nil:
			put = r.Bytes
		default:
			return false
		}
	}
	if r.Bad || put == nil || !p.decodePut(put) {
		return false
	}
	p.request.ID, p.request.Put = id, &p.put
	return true
}

func (p *putRequest) decodePut(data []byte) bool {
	var key, value []byte
	var ints [putIgnoreLease + 1]int64
	r := pbfield.Read(data)
	for r.Next() {
		switch {
		case r.Field == pbfield.Bytes|putKey:
			key = r.Bytes
		case r.Field == pbfield.Bytes|putValue:
			value = r.Bytes
		case r.Field >= pbfield.Int|putLease && r.Field <= pbfield.Int|putIgnoreLease:
			ints[r.Field-pbfield.Int] = r.Int
		default:
			return false
		}
	}
	if r.Bad {
		return false
	}
	if len(key) > 0 {
		p.put.Key = key
	}
	if len(value) > 0 {
		p.put.Value = value
	}
	p.put.Lease = ints[putLease]
	p.put.PrevKv, p.put.IgnoreValue, p.put.IgnoreLease = ints[putPrevKv] != 0, ints[putIgnoreValue] != 0, ints[putIgnoreLease] != 0
	return true
}
