package logentry

import (
	"encoding/binary"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// putRequest holds a request and its put, so that both, or a slab of them, take one allocation.
type putRequest struct {
	request pb.InternalRaftRequest
	put     pb.PutRequest
}

// Field numbers of InternalRaftRequest.
const requestID, requestPut, requestTxn = 1, 4, 6

// isPlainPut reports whether r has only a put and an ID.
func isPlainPut(r *pb.InternalRaftRequest) bool {
	return r.GetPut() != nil && r.Header == nil &&
		len(r.ProtoReflect().GetUnknown()) == 0 && len(r.Put.ProtoReflect().GetUnknown()) == 0
}

// appendPut appends a plain put as proto.Marshal would encode it, prefixed with its length.
func appendPut(out []byte, r *pb.InternalRaftRequest) []byte {
	var f opFields
	f.setPut(r.Put)
	size := f.size()
	out = binary.AppendUvarint(out, uint64(pbfield.IntSize(int64(r.ID))+pbfield.MessageSize(size)))
	out = pbfield.AppendInt(out, requestID, int64(r.ID))
	return f.append(pbfield.BeginMessage(out, requestPut, size))
}

// decode decodes a plain put, which then shares data's memory. For any other input it returns false
// and leaves p.request empty, so that proto.Unmarshal can handle it. That includes other fields,
// malformed bytes, and a repeated put field, whose occurrences protobuf merges.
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
	if r.Bad || put == nil || DecodePut(put, &p.put) != Exact {
		return false
	}
	p.request.ID = id
	p.request.Put = &p.put
	return true
}
