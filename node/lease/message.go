package lease

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/wire"
)

// The messages between a Client and the Leader. Numbers are little-endian.
//
//	request:  kind uint8 | term uint64 | incarnation uint64 | sequence uint64 | floor uint64
//	          and for each operation: type uint8 | lease uint64
//	response: kind uint8 | incarnation uint64 | sequence uint64
//	          and for each operation: found uint8 | granted uint64 | remaining uint64
const (
	requestHeaderBytes  = 1 + 4*8
	operationBytes      = 1 + 8
	responseHeaderBytes = 1 + 2*8
	resultBytes         = 1 + 2*8
)

// errMalformed is returned for a message whose operations or results are malformed.
var errMalformed = errors.New("truncated lease message")

// opType is the type of an operation.
type opType uint8

const (
	opRenew opType = iota
	opTimeToLive
)

// operation is one renewal or TTL query.
type operation struct {
	typ opType
	id  int64
}

// request is a batch of operations that a Client sends to the leader.
type request struct {
	// Term is the term of the addressed leader. Other leaders ignore the request, so that a delayed
	// message renews nothing.
	Term        uint64
	incarnation uint64 // the sender's
	// Sequence numbers the requests of one incarnation, from 1.
	Sequence uint64
	// floor is the lowest sequence number that the sender still waits for.
	floor uint64
	ops   []operation
}

// DecodeRequest decodes a message of wire.KindLease.
func DecodeRequest(b []byte) (request, error) {
	if len(b) < requestHeaderBytes {
		return request{}, wire.ErrShortMessage
	}
	u := func(i int) uint64 { return binary.LittleEndian.Uint64(b[1+8*i:]) }
	r := request{Term: u(0), incarnation: u(1), Sequence: u(2), floor: u(3)}
	b = b[requestHeaderBytes:]
	if len(b)%operationBytes != 0 || len(b) > core.MaxLeaseOps*operationBytes {
		return request{}, errMalformed
	}
	r.ops = make([]operation, len(b)/operationBytes)
	for i := range r.ops {
		r.ops[i] = operation{typ: opType(b[0]), id: int64(binary.LittleEndian.Uint64(b[1:]))}
		if r.ops[i].typ > opTimeToLive {
			return request{}, errMalformed
		}
		b = b[operationBytes:]
	}
	return r, nil
}

// Encode returns the message, including its kind.
func (r *request) Encode() []byte {
	b := append(make([]byte, 0, requestHeaderBytes+len(r.ops)*operationBytes), wire.KindLease)
	for _, v := range [...]uint64{r.Term, r.incarnation, r.Sequence, r.floor} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	for _, op := range r.ops {
		b = binary.LittleEndian.AppendUint64(append(b, byte(op.typ)), uint64(op.id))
	}
	return b
}

func (r *request) text() string {
	texts := make([]string, len(r.ops))
	for i, op := range r.ops {
		texts[i] = fmt.Sprintf("renew lease %x", op.id)
		if op.typ == opTimeToLive {
			texts[i] = fmt.Sprintf("get the TTL of lease %x", op.id)
		}
	}
	return fmt.Sprintf("lease request %d.%d: %s", r.incarnation, r.Sequence, strings.Join(texts, "; "))
}

// response is the leader's response to a request.
type response struct {
	incarnation, sequence uint64 // of the request
	// results has one result for each operation, in order. A renewal leaves Remaining 0.
	results []TTL
}

func decodeResponse(b []byte) (response, error) {
	if len(b) < responseHeaderBytes {
		return response{}, wire.ErrShortMessage
	}
	r := response{
		incarnation: binary.LittleEndian.Uint64(b[1:]),
		sequence:    binary.LittleEndian.Uint64(b[9:]),
	}
	b = b[responseHeaderBytes:]
	if len(b)%resultBytes != 0 || len(b) > core.MaxLeaseOps*resultBytes {
		return response{}, errMalformed
	}
	r.results = make([]TTL, len(b)/resultBytes)
	for i := range r.results {
		if b[0] > 1 {
			return response{}, errMalformed
		}
		r.results[i] = TTL{
			Found:     b[0] == 1,
			Granted:   int64(binary.LittleEndian.Uint64(b[1:])),
			Remaining: int64(binary.LittleEndian.Uint64(b[9:])),
		}
		b = b[resultBytes:]
	}
	return r, nil
}

func (r *response) encode() []byte {
	b := append(make([]byte, 0, responseHeaderBytes+len(r.results)*resultBytes), wire.KindLeaseResp)
	b = binary.LittleEndian.AppendUint64(b, r.incarnation)
	b = binary.LittleEndian.AppendUint64(b, r.sequence)
	for _, t := range r.results {
		found := byte(0)
		if t.Found {
			found = 1
		}
		b = binary.LittleEndian.AppendUint64(append(b, found), uint64(t.Granted))
		b = binary.LittleEndian.AppendUint64(b, uint64(t.Remaining))
	}
	return b
}

func (r *response) text() string {
	texts := make([]string, len(r.results))
	for i, t := range r.results {
		texts[i] = "lease not found"
		if t.Found {
			texts[i] = fmt.Sprintf("granted for %d s, %d s left (0 for a renewal)",
				t.Granted, t.Remaining)
		}
	}
	return fmt.Sprintf("lease response %d.%d: %s",
		r.incarnation, r.sequence, strings.Join(texts, "; "))
}

// Describe renders a lease request or response for traces.
func Describe(payload []byte) (string, error) {
	if wire.Kind(payload) == wire.KindLease {
		r, err := DecodeRequest(payload)
		return r.text(), err
	}
	r, err := decodeResponse(payload)
	return r.text(), err
}
