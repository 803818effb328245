package wire

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

var errWatchResponse = errors.New("wire: an encoded watch response can't be read")

// DecodeAnswer reads an answer for who is in the same process. The values of a watch's events are
// not copied: they must not be changed.
func DecodeAnswer(data mem.BufferSlice, m proto.Message) error {
	r, watches := m.(*pb.WatchResponse)
	if !watches || len(data) != 2 {
		return proto.Unmarshal(flat(data), m)
	}
	if err := proto.Unmarshal(data[0].ReadOnlyData(), r); err != nil {
		return err
	}
	return appendEvents(r, data[1].ReadOnlyData())
}

// Numbers of fields in etcd's protocol files.
const (
	responseEvents                                                       = 11
	eventType, eventKV, eventPrevKV                                      = 1, 2, 3
	kvKey, kvCreate, kvMod, kvVersion, kvValue, kvLease protowire.Number = 1, 2, 3, 4, 5, 6
)

func appendEvents(r *pb.WatchResponse, b []byte) error {
	return eachField(b, func(num protowire.Number, _ uint64, event []byte) error {
		if num != responseEvents {
			return errWatchResponse
		}
		e := &mvccpb.Event{}
		r.Events = append(r.Events, e)
		return eachField(event, func(num protowire.Number, n uint64, b []byte) (err error) {
			switch num {
			case eventType:
				e.Type = mvccpb.Event_EventType(n)
			case eventKV:
				e.Kv, err = keyValueOf(b)
			case eventPrevKV:
				e.PrevKv, err = keyValueOf(b)
			default:
				err = errWatchResponse
			}
			return err
		})
	})
}

func keyValueOf(b []byte) (*mvccpb.KeyValue, error) {
	kv := &mvccpb.KeyValue{}
	return kv, eachField(b, func(num protowire.Number, n uint64, b []byte) error {
		switch num {
		case kvKey:
			kv.Key = b
		case kvCreate:
			kv.CreateRevision = int64(n)
		case kvMod:
			kv.ModRevision = int64(n)
		case kvVersion:
			kv.Version = int64(n)
		case kvValue:
			kv.Value = b
		case kvLease:
			kv.Lease = int64(n)
		default:
			return errWatchResponse
		}
		return nil
	})
}

// eachField calls f with each field of a message: its number, and what it holds.
func eachField(b []byte, f func(num protowire.Number, n uint64, bytes []byte) error) error {
	for len(b) > 0 {
		num, kind, size := protowire.ConsumeTag(b)
		if size < 0 {
			return errWatchResponse
		}
		b = b[size:]
		var n uint64
		var bytes []byte
		switch kind {
		case protowire.VarintType:
			n, size = protowire.ConsumeVarint(b)
		case protowire.BytesType:
			bytes, size = protowire.ConsumeBytes(b)
		default:
			return errWatchResponse
		}
		if size < 0 {
			return errWatchResponse
		}
		b = b[size:]
		if err := f(num, n, bytes[:len(bytes):len(bytes)]); err != nil {
			return err
		}
	}
	return nil
}
