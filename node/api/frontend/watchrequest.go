package frontend

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// decodeWatch decodes a request that creates or cancels a watch, as the library's reflection on the
// oneof takes a sixth of such a call. The keys refer to data. For any other message, and for rare
// fields such as filters, it returns false and leaves m unchanged.
func decodeWatch(data []byte, m *pb.WatchRequest) bool {
	r := pbfield.Read(data)
	if !r.Next() || r.Next() || r.Bad { // exactly one field
		return false
	}
	switch r.Field {
	case pbfield.Bytes | 1:
		create := new(pb.WatchCreateRequest)
		if !decodeWatchCreate(r.Bytes, create) {
			return false
		}
		m.RequestUnion = &pb.WatchRequest_CreateRequest{CreateRequest: create}
	case pbfield.Bytes | 2:
		cancel := new(pb.WatchCancelRequest)
		if !decodeWatchCancel(r.Bytes, cancel) {
			return false
		}
		m.RequestUnion = &pb.WatchRequest_CancelRequest{CancelRequest: cancel}
	default:
		return false
	}
	return true
}

func decodeWatchCreate(data []byte, m *pb.WatchCreateRequest) bool {
	r := pbfield.Read(data)
	for r.Next() {
		switch r.Field {
		case pbfield.Bytes | 1:
			m.Key = pbfield.NilIfEmpty(r.Bytes)
		case pbfield.Bytes | 2:
			m.RangeEnd = pbfield.NilIfEmpty(r.Bytes)
		case pbfield.Int | 3:
			m.StartRevision = r.Int
		case pbfield.Int | 4:
			m.ProgressNotify = r.Int != 0
		case pbfield.Int | 6:
			m.PrevKv = r.Int != 0
		case pbfield.Int | 7:
			m.WatchId = r.Int
		case pbfield.Int | 8:
			m.Fragment = r.Int != 0
		default:
			return false
		}
	}
	return !r.Bad
}

func decodeWatchCancel(data []byte, m *pb.WatchCancelRequest) bool {
	r := pbfield.Read(data)
	for r.Next() {
		if r.Field != pbfield.Int|1 {
			return false
		}
		m.WatchId = r.Int
	}
	return !r.Bad
}
