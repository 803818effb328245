package shadowsource

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// This file handles WatchResponses in wire format. Decoded, they take several times the memory.

// Field numbers of WatchResponse.
const fragmentField, eventsField = 7, 11

// visitFields visits each field, including its tag. It returns false if the response is malformed.
func visitFields(response []byte, visit func(isEvent bool, field []byte)) bool {
	for len(response) > 0 {
		number, _, n := protowire.ConsumeField(response)
		if n < 0 {
			return false
		}
		visit(number == eventsField, response[:n])
		response = response[n:]
	}
	return true
}

// lastEvent returns the last event's field, or nil if there is none or the response is malformed.
func lastEvent(response []byte) (last []byte) {
	if !visitFields(response, func(isEvent bool, field []byte) {
		if isEvent {
			last = field
		}
	}) {
		return nil
	}
	return last
}

// revisionOf returns the revision of an event from lastEvent.
func revisionOf(event []byte) (int64, error) {
	r := &pb.WatchResponse{}
	if err := proto.Unmarshal(event, r); err != nil {
		return 0, err
	}
	return r.GetEvents()[0].GetKv().GetModRevision(), nil
}

// splitIntoFragments splits a response with events into fragments of about size bytes, as the
// source would. A fragment is valid until emit returns.
func splitIntoFragments(response []byte, size int, emit func([]byte)) {
	if len(response) <= size {
		emit(response)
		return
	}
	var fragment []byte
	visitFields(response, func(isEvent bool, field []byte) {
		if !isEvent {
			fragment = append(fragment, field...)
		}
	})
	headerLen := len(fragment)
	visitFields(response, func(isEvent bool, field []byte) {
		if !isEvent {
			return
		}
		if len(fragment) > headerLen && len(fragment)+len(field) > size {
			emit(protowire.AppendVarint(protowire.AppendTag(fragment, fragmentField, protowire.VarintType), 1))
			fragment = fragment[:headerLen]
		}
		fragment = append(fragment, field...)
	})
	emit(fragment)
}
