package frontend

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/pbfield"
	"github.com/detcd/detcd/statemachine/store"
)

// DecodeResponse decodes a response for an in-process client. The values of watch events are not
// copied, and must not be modified.
func DecodeResponse(data mem.BufferSlice, m proto.Message) error {
	r, isWatch := m.(*pb.WatchResponse)
	if !isWatch || len(data) < 2 {
		return proto.Unmarshal(flatten(data), m)
	}
	if err := proto.Unmarshal(data[0].ReadOnlyData(), r); err != nil {
		return err
	}
	if len(data) > 2 {
		return appendSharedEvent(r, data[1:])
	}
	return appendEvents(r, data[1].ReadOnlyData())
}

// appendSharedEvent decodes the Events and Shared of a watch.Response.
func appendSharedEvent(m *pb.WatchResponse, parts mem.BufferSlice) error {
	kv, ok := readKeyValue(parts[1].ReadOnlyData())
	e := &mvccpb.Event{Kv: kv}
	m.Events = append(m.Events, e)
	if kv.GetCreateRevision() == 0 { // a tombstone
		e.Type = mvccpb.Event_DELETE
	}
	if ok && len(parts) == 4 {
		e.PrevKv, ok = readKeyValue(parts[3].ReadOnlyData())
	}
	if !ok {
		return errWire
	}
	return nil
}

// Fields in etcd's protocol files.
const (
	responseEvents                  = pbfield.Bytes | 11
	eventType, eventKV, eventPrevKV = pbfield.Int | 1, pbfield.Bytes | 2, pbfield.Bytes | 3
)

func appendEvents(m *pb.WatchResponse, b []byte) error {
	r := pbfield.Read(b)
	for r.Next() {
		e := &mvccpb.Event{}
		m.Events = append(m.Events, e)
		if r.Field != responseEvents || !readEvent(r.Bytes, e) {
			return errWire
		}
	}
	return readerErr(&r)
}

func readEvent(b []byte, e *mvccpb.Event) bool {
	r, ok := pbfield.Read(b), true
	for ok && r.Next() {
		switch r.Field {
		case eventType:
			e.Type = mvccpb.Event_EventType(r.Int)
		case eventKV:
			e.Kv, ok = readKeyValue(r.Bytes)
		case eventPrevKV:
			e.PrevKv, ok = readKeyValue(r.Bytes)
		default:
			return false
		}
	}
	return ok && !r.Bad
}

func readKeyValue(b []byte) (*mvccpb.KeyValue, bool) {
	kv, err := store.CheckKeyValue(b)
	return kv.Message(), err == nil
}
