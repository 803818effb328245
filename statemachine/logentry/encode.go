package logentry

import (
	"encoding/binary"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/pbfield"
)

// Body types and flags in a proposal's header byte. The values are on disk and on the wire.
const (
	bodyBatch = 1 + iota
	bodyChange
	bodyRaise
	bodyNote

	bodyMask    = 0x0f
	flagTrace   = 0x10
	flagCallers = 0x20
	flagTime    = 0x40
	flagGap     = 0x80
)

// Encode encodes the proposal in the cluster's format version, or a raise in its target version.
// It panics if a request cannot be encoded, for example because a string is not valid UTF-8. A
// request that was received over gRPC can always be encoded.
func (e *Proposal) Encode(in format.Version) []byte { return e.EncodeInto(nil, in) }

// EncodeInto is like Encode, but overwrites buffer if that is large enough.
func (e *Proposal) EncodeInto(buffer []byte, in format.Version) []byte {
	if e.Raise != 0 {
		in = e.Raise
	}
	if in.Parts().Proposal == format.Batches {
		return e.encodeLegacy()
	}
	authors := in.Parts().Proposal >= format.Authors
	out := append(slices.Grow(buffer[:0], e.sizeHint()), byte(in), e.header(authors))
	out = e.Origin.append(out)
	if e.Trace != (TraceID{}) {
		out = append(out, e.Trace[:]...)
	}
	if authors && e.UnixMs > 0 {
		out = binary.AppendUvarint(out, uint64(e.UnixMs))
	}
	if e.Gap != (Gap{}) {
		out = binary.AppendUvarint(out, uint64(e.Gap.Last))
		out = binary.AppendUvarint(out, uint64(e.Gap.Next))
	}
	if len(e.Callers) > 0 {
		out = appendCallers(out, e.Callers, authors)
	}
	switch {
	case e.Raise != 0:
		return out
	case e.Change != nil:
		return e.Change.append(out)
	case e.Note != nil:
		return e.Note.append(out, in)
	}
	return appendRequests(out, e.Requests)
}

// RequestSize is equivalent to proto.Size, which is slow for a message with this many fields.
func RequestSize(r *pb.InternalRaftRequest) int {
	if isPlainPut(r) {
		var f opFields
		f.setPut(r.Put)
		return pbfield.IntSize(int64(r.ID)) + pbfield.MessageSize(f.size())
	}
	var txn txnEncoder
	size, isTxn := txn.measure(r)
	if isTxn {
		return pbfield.MessageSize(size)
	}
	return proto.Size(r)
}

// header returns the byte that holds the body type and the flags.
func (e *Proposal) header(authors bool) byte {
	b := byte(bodyBatch)
	switch {
	case e.Raise != 0:
		b = bodyRaise
	case e.Change != nil:
		b = bodyChange
	case e.Note != nil:
		b = bodyNote
	}
	if e.Trace != (TraceID{}) {
		b |= flagTrace
	}
	if len(e.Callers) > 0 {
		b |= flagCallers
	}
	if authors && e.UnixMs > 0 {
		b |= flagTime
	}
	if e.Gap != (Gap{}) {
		b |= flagGap
	}
	return b
}

// sizeHint estimates the length of the encoding. The estimate is rarely too low.
func (e *Proposal) sizeHint() int {
	size := 2 + 5*binary.MaxVarintLen64
	if e.Trace != (TraceID{}) {
		size += len(e.Trace)
	}
	for i := range e.Callers {
		size += len(e.Callers[i].User) + len(e.Callers[i].Address) + 4*binary.MaxVarintLen64
	}
	for _, r := range e.Requests {
		size += RequestSize(r) + binary.MaxVarintLen64
	}
	return size
}

func (o Origin) append(b []byte) []byte {
	b = binary.AppendUvarint(b, o.Proposer)
	b = binary.AppendUvarint(b, o.Incarnation)
	return binary.AppendUvarint(b, o.Sequence)
}

func appendCallers(out []byte, callers []CallerRun, addresses bool) []byte {
	out = binary.AppendUvarint(out, uint64(len(callers)))
	for _, c := range callers {
		out = binary.AppendUvarint(out, c.Requests)
		out = codec.AppendString(out, c.User)
		out = binary.AppendUvarint(out, c.AuthRevision)
		if addresses {
			out = codec.AppendString(out, c.Address)
		}
	}
	return out
}

func appendRequests(out []byte, requests []*pb.InternalRaftRequest) []byte {
	out = binary.AppendUvarint(out, uint64(len(requests)))
	for _, r := range requests {
		out = appendRequest(out, r)
	}
	return out
}

func appendRequest(out []byte, r *pb.InternalRaftRequest) []byte {
	if isPlainPut(r) {
		return appendPut(out, r)
	}
	var txn txnEncoder
	size, isTxn := txn.measure(r)
	if isTxn {
		out = binary.AppendUvarint(out, uint64(pbfield.MessageSize(size)))
		return txn.append(pbfield.BeginMessage(out, requestTxn, size), r.Txn)
	}
	out = binary.AppendUvarint(out, uint64(proto.Size(r)))
	out, err := proto.MarshalOptions{Deterministic: true, UseCachedSize: true}.MarshalAppend(out, r)
	if err != nil {
		panic(fmt.Sprintf("statemachine: a request cannot be encoded: %v", err))
	}
	return out
}
