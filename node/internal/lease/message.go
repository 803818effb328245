package lease

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/wire"
)

// The messages between a Client and the Leader. Numbers are little-endian.
//
//	request:  kind uint8 | term uint64 | incarnation uint64 | sequence uint64 | floor uint64
//	          and for each operation: type uint8 | lease uint64
//	response: kind uint8 | incarnation uint64 | sequence uint64
//	          and for each operation: found uint8 | granted uint64 | remaining uint64
const (
	leaseRequestHead = 1 + 4*8
	leaseItemBytes   = 1 + 8
	leaseReplyHead   = 1 + 2*8
	leaseTimeBytes   = 1 + 2*8
)

// errLeaseItems is returned for a message whose operations or results are malformed.
var errLeaseItems = errors.New("truncated lease message")

// leaseOp is the type of an operation.
type leaseOp uint8

const (
	opRenew leaseOp = iota
	opTime
)

// leaseItem is one renewal or TTL query.
type leaseItem struct {
	op leaseOp
	id int64
}

// leaseRequest is a batch of operations that a Client sends to the leader.
type leaseRequest struct {
	// Term is the term of the addressed leader. Other leaders ignore the request, so that a delayed
	// message renews nothing.
	Term        uint64
	incarnation uint64 // the sender's
	// Sequence numbers the requests of one incarnation, from 1.
	Sequence uint64
	// floor is the lowest sequence number that the sender still waits for.
	floor uint64
	items []leaseItem
}

// DecodeRequest decodes a message of wire.KindLease.
func DecodeRequest(b []byte) (leaseRequest, error) {
	if len(b) < leaseRequestHead {
		return leaseRequest{}, wire.ErrShortMessage
	}
	u := func(i int) uint64 { return binary.LittleEndian.Uint64(b[1+8*i:]) }
	r := leaseRequest{Term: u(0), incarnation: u(1), Sequence: u(2), floor: u(3)}
	b = b[leaseRequestHead:]
	if len(b)%leaseItemBytes != 0 || len(b) > core.MaxLeaseOps*leaseItemBytes {
		return leaseRequest{}, errLeaseItems
	}
	r.items = make([]leaseItem, len(b)/leaseItemBytes)
	for i := range r.items {
		r.items[i] = leaseItem{op: leaseOp(b[0]), id: int64(binary.LittleEndian.Uint64(b[1:]))}
		if r.items[i].op > opTime {
			return leaseRequest{}, errLeaseItems
		}
		b = b[leaseItemBytes:]
	}
	return r, nil
}

// Encode returns the message, including its kind.
func (r *leaseRequest) Encode() []byte {
	b := append(make([]byte, 0, leaseRequestHead+len(r.items)*leaseItemBytes), wire.KindLease)
	for _, v := range [...]uint64{r.Term, r.incarnation, r.Sequence, r.floor} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	for _, i := range r.items {
		b = binary.LittleEndian.AppendUint64(append(b, byte(i.op)), uint64(i.id))
	}
	return b
}

func (r *leaseRequest) text() string {
	texts := make([]string, len(r.items))
	for i, item := range r.items {
		texts[i] = fmt.Sprintf("renew lease %x", item.id)
		if item.op == opTime {
			texts[i] = fmt.Sprintf("how much is left of lease %x?", item.id)
		}
	}
	return fmt.Sprintf("question %d.%d: %s", r.incarnation, r.Sequence, strings.Join(texts, "; "))
}

// leaseReply is the leader's response to a request.
type leaseReply struct {
	incarnation, sequence uint64 // of the request
	// times has one result for each operation, in order. A renewal leaves Remaining 0.
	times []TTL
}

func decodeLeaseAnswer(b []byte) (leaseReply, error) {
	if len(b) < leaseReplyHead {
		return leaseReply{}, wire.ErrShortMessage
	}
	r := leaseReply{
		incarnation: binary.LittleEndian.Uint64(b[1:]),
		sequence:    binary.LittleEndian.Uint64(b[9:]),
	}
	b = b[leaseReplyHead:]
	if len(b)%leaseTimeBytes != 0 || len(b) > core.MaxLeaseOps*leaseTimeBytes {
		return leaseReply{}, errLeaseItems
	}
	r.times = make([]TTL, len(b)/leaseTimeBytes)
	for i := range r.times {
		if b[0] > 1 {
			return leaseReply{}, errLeaseItems
		}
		r.times[i] = TTL{
			Found:     b[0] == 1,
			Granted:   int64(binary.LittleEndian.Uint64(b[1:])),
			Remaining: int64(binary.LittleEndian.Uint64(b[9:])),
		}
		b = b[leaseTimeBytes:]
	}
	return r, nil
}

func (r *leaseReply) encode() []byte {
	b := append(make([]byte, 0, leaseReplyHead+len(r.times)*leaseTimeBytes), wire.KindLeaseResp)
	b = binary.LittleEndian.AppendUint64(b, r.incarnation)
	b = binary.LittleEndian.AppendUint64(b, r.sequence)
	for _, t := range r.times {
		found := byte(0)
		if t.Found {
			found = 1
		}
		b = binary.LittleEndian.AppendUint64(append(b, found), uint64(t.Granted))
		b = binary.LittleEndian.AppendUint64(b, uint64(t.Remaining))
	}
	return b
}

func (r *leaseReply) text() string {
	texts := make([]string, len(r.times))
	for i, t := range r.times {
		texts[i] = "there is none"
		if t.Found {
			texts[i] = fmt.Sprintf("granted for %d s, %d s left (0 where it is renewed)",
				t.Granted, t.Remaining)
		}
	}
	return fmt.Sprintf("to question %d.%d: %s",
		r.incarnation, r.sequence, strings.Join(texts, "; "))
}

// Describe renders a lease request or response for traces.
func Describe(payload []byte) (string, error) {
	if payload[0] == wire.KindLease {
		r, err := DecodeRequest(payload)
		return r.text(), err
	}
	r, err := decodeLeaseAnswer(payload)
	return r.text(), err
}
