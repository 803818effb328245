package logentry

import (
	"encoding/binary"
	"encoding/hex"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
)

// TraceID is the trace ID of the W3C trace context. It has no effect on the state. It only lets
// members attribute an entry to a trace.
type TraceID [16]byte

// String formats the ID as in a W3C header.
func (t TraceID) String() string { return hex.EncodeToString(t[:]) }

// Attach records the trace ID in a request, after Caller.Sign. NewBatch removes it again. Attach
// does nothing for the zero ID.
func (t TraceID) Attach(r *pb.InternalRaftRequest) {
	if t == (TraceID{}) {
		return
	}
	if r.Header == nil {
		r.Header = &pb.RequestHeader{}
	}
	r.Header.ID = binary.BigEndian.Uint64(t[:8])
	r.ID = binary.BigEndian.Uint64(t[8:])
}

// TraceOf reads only the trace ID of an encoded proposal. It returns zero if the proposal has none,
// or cannot be read.
func TraceOf(data []byte) (id TraceID) {
	version := Needs(data)
	if version < format.Oldest || version > format.Newest {
		return id
	}
	if version.Parts().Proposal == format.Batches || len(data) < 2 || data[1]&flagTrace == 0 {
		return id
	}
	d := codec.NewDecoder(data[2:])
	decodeOrigin(d)
	d.Fill(id[:])
	return id
}

// extractTrace removes the ID that Attach recorded in r. A batch belongs to the trace of its first
// traced request.
func (e *Proposal) extractTrace(r *pb.InternalRaftRequest) {
	if r.Header == nil || r.Header.ID == 0 && r.ID == 0 {
		return
	}
	if e.Trace == (TraceID{}) {
		binary.BigEndian.PutUint64(e.Trace[:8], r.Header.ID)
		binary.BigEndian.PutUint64(e.Trace[8:], r.ID)
	}
	r.ID = 0
}
