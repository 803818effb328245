package logentry

import (
	"encoding/binary"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// Most requests are plain puts. This file encodes and decodes them without package proto, which is
// slower. The wire format is the same.

// putRequest holds a request and its put, so that both, or a slab of them, take one allocation.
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

// isPlainPut reports whether r has only a put and an ID.
func isPlainPut(r *pb.InternalRaftRequest) bool {
	return r.GetPut() != nil && r.Header == nil &&
		len(r.ProtoReflect().GetUnknown()) == 0 && len(r.Put.ProtoReflect().GetUnknown()) == 0
}

// appendPut appends a plain put as proto.Marshal would encode it, prefixed with its length.
func appendPut(out []byte, r *pb.InternalRaftRequest) []byte {
	size := putSize(r.Put)
	out = binary.AppendUvarint(out, uint64(pbfield.IntSize(int64(r.ID))+pbfield.MessageSize(size)))
	out = pbfield.AppendInt(out, requestID, int64(r.ID))
	return appendPutFields(pbfield.BeginMessage(out, requestPut, size), r.Put)
}

func putSize(p *pb.PutRequest) int {
	size := pbfield.BytesSize(len(p.Key)) + pbfield.BytesSize(len(p.Value))
	size += pbfield.IntSize(p.Lease)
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

// decode decodes a plain put, which then shares data's memory. For any other input it returns false
// and leaves p unchanged, so that proto.Unmarshal can handle it. That includes other fields,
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
	if r.Bad || put == nil {
		return false
	}
	ok := p.decodePut(put)
	if !ok {
		return false
	}
	p.request.ID = id
	p.request.Put = &p.put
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
	p.put.PrevKv = ints[putPrevKv] != 0
	p.put.IgnoreValue = ints[putIgnoreValue] != 0
	p.put.IgnoreLease = ints[putIgnoreLease] != 0
	return true
}
