package main

import (
	"encoding/binary"
	"errors"
)

// This file decodes only the response fields that workloads need. The generator shares the cores
// with the servers, and decoding ten thousand copies of an event costs more than sending them.
// Field numbers are from etcd's rpc.proto and kv.proto.

var errMalformed = errors.New("malformed protobuf response")

// field is one field of an encoded message.
type field struct {
	number int
	value  uint64 // of a varint or fixed-size field
	bytes  []byte // of a length-delimited field
}

// nextField returns the first field of b and the remaining bytes.
func nextField(b []byte) (f field, rest []byte, err error) {
	tag, n := binary.Uvarint(b)
	if n <= 0 {
		return f, nil, errMalformed
	}
	b = b[n:]
	f.number = int(tag >> 3)
	switch tag & 7 {
	case 0:
		f.value, n = binary.Uvarint(b)
		if n <= 0 {
			return f, nil, errMalformed
		}
		return f, b[n:], nil
	case 1:
		if len(b) < 8 {
			return f, nil, errMalformed
		}
		f.value = binary.LittleEndian.Uint64(b)
		return f, b[8:], nil
	case 2:
		length, n := binary.Uvarint(b)
		if n <= 0 || length > uint64(len(b)-n) {
			return f, nil, errMalformed
		}
		end := n + int(length)
		f.bytes = b[n:end:end]
		return f, b[end:], nil
	case 5:
		if len(b) < 4 {
			return f, nil, errMalformed
		}
		f.value = uint64(binary.LittleEndian.Uint32(b))
		return f, b[4:], nil
	}
	return f, nil, errMalformed
}

// lastVarint returns the last value of a varint field, or protobuf's default of 0.
func lastVarint(b []byte, fieldNumber int) (value uint64, err error) {
	for len(b) > 0 {
		var f field
		if f, b, err = nextField(b); err != nil {
			return 0, err
		}
		if f.number == fieldNumber {
			value = f.value
		}
	}
	return value, nil
}

// watchResponse is a WatchResponse with undecoded events.
type watchResponse struct {
	revision          int64 // of the header
	id                int64
	created, canceled bool
	reason            string
	events            []byte // from the first event on: events are the last field
}

const (
	watchHeader, watchID, watchCreated, watchCanceled, watchReason, watchEvents = 1, 2, 3, 4, 6, 11

	headerRevision = 3
)

func scanWatch(b []byte) (resp watchResponse, err error) {
	for len(b) > 0 {
		f, rest, err := nextField(b)
		if err != nil {
			return resp, err
		}
		switch f.number {
		case watchHeader:
			revision, err := lastVarint(f.bytes, headerRevision)
			if err != nil {
				return resp, err
			}
			resp.revision = int64(revision)
		case watchID:
			resp.id = int64(f.value)
		case watchCreated:
			resp.created = f.value != 0
		case watchCanceled:
			resp.canceled = f.value != 0
		case watchReason:
			resp.reason = string(f.bytes)
		case watchEvents:
			resp.events = b
			return resp, nil
		}
		b = rest
	}
	return resp, nil
}

// nextEvent returns the mod revision and value of the first encoded event, and the remaining
// events.
func nextEvent(events []byte) (revision int64, value, rest []byte, err error) {
	const eventKV, kvModRevision, kvValue = 2, 3, 5
	f, rest, err := nextField(events)
	if err != nil {
		return 0, nil, nil, err
	}
	if f.number != watchEvents {
		return 0, nil, nil, errors.New("unexpected field after the events")
	}
	for event := f.bytes; len(event) > 0; {
		if f, event, err = nextField(event); err != nil {
			return 0, nil, nil, err
		}
		if f.number != eventKV {
			continue
		}
		for kv := f.bytes; len(kv) > 0; {
			if f, kv, err = nextField(kv); err != nil {
				return 0, nil, nil, err
			}
			switch f.number {
			case kvModRevision:
				revision = int64(f.value)
			case kvValue:
				value = f.bytes
			}
		}
	}
	return revision, value, rest, nil
}

// scanKeepAlive reads a LeaseKeepAliveResponse.
func scanKeepAlive(b []byte) (id, ttl int64, err error) {
	const keepAliveID, keepAliveTTL = 2, 3
	for len(b) > 0 {
		var f field
		if f, b, err = nextField(b); err != nil {
			return 0, 0, err
		}
		switch f.number {
		case keepAliveID:
			id = int64(f.value)
		case keepAliveTTL:
			ttl = int64(f.value)
		}
	}
	return id, ttl, nil
}

// scanTxn reads the header's revision and the succeeded field from the start of a TxnResponse.
func scanTxn(b []byte) (revision int64, succeeded bool, err error) {
	const txnHeader, txnSucceeded = 1, 2
	for len(b) > 0 {
		f, rest, err := nextField(b)
		if err != nil && revision != 0 {
			return revision, succeeded, nil // the response was truncated
		}
		if err != nil {
			return 0, false, err
		}
		switch f.number {
		case txnHeader:
			rev, err := lastVarint(f.bytes, headerRevision)
			if err != nil {
				return 0, false, err
			}
			revision = int64(rev)
		case txnSucceeded:
			succeeded = f.value != 0
		}
		b = rest
	}
	return revision, succeeded, nil
}

// appendKeepAlive encodes a LeaseKeepAliveRequest.
func appendKeepAlive(b []byte, id int64) []byte {
	const tagID = 1 << 3 // field 1, a varint
	return binary.AppendUvarint(append(b, tagID), uint64(id))
}
