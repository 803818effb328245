package serve

import (
	"math"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/call"
)

// This file charges what a request takes besides its encoded message.

var errRequestMemory = status.Error(codes.ResourceExhausted, "detcd: this member is short of "+
	"memory to decode the request: send fewer operations at a time, or use another member")

var markDecodeWaits = mark.Rare("a request waits for memory before it is decoded")

// ReserveDecoded makes r hold the memory of a request that grows when it is decompressed or
// decoded. If it has to wait, o is woken, and calls it again. The error refuses a request that
// cannot fit. A read must not use the share Writes, as it may keep r while it waits behind slow
// readers.
func (b *Budget) ReserveDecoded(
	r *Reservation, share Share, bytes int64, client string, o Owner,
) (held bool, _ error) {
	if b == nil {
		return true, nil
	}
	if r.bytes < bytes && bytes <= b.hardLimit() {
		r.Release() // a call must not hold memory of a stage that it waits for
		claim := Claim{Share: share, Bytes: bytes, Mode: Wait, Client: client, Owner: o}
		claim.decoded = true
		b.Reserve(r, claim)
	}
	if r.Waits() {
		markDecodeWaits.Hit()
		return false, nil
	}
	if r.bytes < bytes || b.isHuge(bytes) && b.used.Load() > b.hardLimit() {
		r.Release()
		b.Refuse(client, bytes)
		return false, errRequestMemory
	}
	return true, nil
}

// hardLimit returns how much all calls may hold, including the headroom.
func (b *Budget) hardLimit() int64 {
	if ceiling := b.ceiling.Load(); ceiling > 0 {
		return max(ceiling, b.size.Load())
	}
	return math.MaxInt64
}

// isHuge reports whether a decoded request is too large to be granted at any level.
func (b *Budget) isHuge(bytes int64) bool { return bytes > b.sixteenths(reserveFraction) }

// awaitsHeadroom reports whether a huge request must wait for other calls to finish.
func (b *Budget) awaitsHeadroom(cs *claimState) bool {
	return cs.stage == decode && b.isHuge(cs.bytes) &&
		b.used.Load()+cs.bytes > b.maxLevel() && b.heldIn(work)+b.heldIn(decode) > 0
}

// ReserveDecoded is Budget.ReserveDecoded for the message that Transport.Receive is about to
// decode. Unless it is held, Receive reports no message, and is called again.
func (c *Call) ReserveDecoded(share Share, bytes int64) (held bool, err error) {
	m := &c.memory
	if m.decoded == nil {
		m.decoded = new(Reservation)
	}
	held, err = c.runtime.Budget.ReserveDecoded(m.decoded, share, bytes, c.client, c)
	if held || err != nil || m.isStream {
		return held, err
	}
	c.effort = call.Offloaded // or the event loop might decode it after the wait
	return false, c.chargeRequest(false)
}

// ReserveInput charges a header or a message of a stream, or refuses it. Its client may keep it in
// memory forever, so all of them get a bounded part of the pool, and then the client's reserve.
func (b *Budget) ReserveInput(r *Reservation, bytes int64, client string) (held bool) {
	if b == nil {
		return true
	}
	*r = Reservation{budget: b, bytes: bytes, share: Calls, stage: input}
	if b.heldIn(input)+bytes <= b.sixteenths(maxInputFraction) {
		return b.tryCharge(input, Calls, bytes, math.MaxInt64)
	}
	r.stage = resident
	held = b.reserveSlow(r, &Claim{Share: Calls, Bytes: bytes, Mode: NoWait, Client: client})
	if !held {
		*r = Reservation{}
		b.Refuse(client, bytes)
	}
	return held
}
