package source

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// This file handles a WatchResponse as it has come. Decoded, it would take several times the
// memory.

// These are the numbers of its fields.
const fragmentField, eventsField = 7, 11

// fields visits each field with its tag. False: the response is malformed.
func fields(response []byte, visit func(event bool, field []byte)) bool {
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

// lastEvent returns the field of the last event; nil: there is none, or the response is malformed.
func lastEvent(response []byte) (last []byte) {
	if !fields(response, func(event bool, field []byte) {
		if event {
			last = field
		}
	}) {
		return nil
	}
	return last
}

// revisionOf is that of what lastEvent has returned.
func revisionOf(event []byte) (int64, error) {
	r := &pb.WatchResponse{}
	if err := proto.Unmarshal(event, r); err != nil {
		return 0, err
	}
	return r.GetEvents()[0].GetKv().GetModRevision(), nil
}

// fragments cuts a response with events into some of about size bytes, as the source would. A
// fragment is good until give returns.
func fragments(response []byte, size int, give func([]byte)) {
	if len(response) <= size {
		give(response)
		return
	}
	var piece []byte
	fields(response, func(event bool, field []byte) {
		if !event {
			piece = append(piece, field...)
		}
	})
	shared := len(piece)
	fields(response, func(event bool, field []byte) {
		if !event {
			return
		}
		if len(piece) > shared && len(piece)+len(field) > size {
			give(protowire.AppendVarint(protowire.AppendTag(piece, fragmentField, protowire.VarintType), 1))
			piece = piece[:shared]
		}
		piece = append(piece, field...)
	})
	give(piece)
}
