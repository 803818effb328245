package entry

import (
	"encoding/binary"
	"encoding/hex"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/codec"
)

// TraceID is that of the W3C's trace context. It changes nothing: it only lets members tell which trace an entry belongs to.
type TraceID [16]byte

// String is as the W3C's headers have it.
func (t TraceID) String() string { return hex.EncodeToString(t[:]) }

// Note notes in a signed request that it belongs to a trace. The envelope takes the note out again. The zero id notes nothing.
func (t TraceID) Note(r *pb.InternalRaftRequest) {
	if t == (TraceID{}) {
		return
	}
	if r.Header == nil {
		r.Header = &pb.RequestHeader{}
	}
	r.Header.ID, r.ID = binary.BigEndian.Uint64(t[:8]), binary.BigEndian.Uint64(t[8:])
}

// takeTrace takes out what Note has noted. A batch belongs to the first trace of its requests.
func (e *Envelope) takeTrace(r *pb.InternalRaftRequest) {
	if r.Header == nil || r.Header.ID == 0 && r.ID == 0 {
		return
	}
	if e.Trace == (TraceID{}) {
		binary.BigEndian.PutUint64(e.Trace[:8], r.Header.ID)
		binary.BigEndian.PutUint64(e.Trace[8:], r.ID)
	}
	r.ID = 0
}

// TraceOf reads the trace of an encoded envelope, and nothing else of it. Zero: there is none, or it can't be read.
func TraceOf(data []byte) (id TraceID) {
	if v := Needs(data); v < format.Oldest || v > format.Newest || v.Parts().Envelope == format.Batches || len(data) < 2 || data[1]&flagTrace == 0 {
		return id
	}
	d := codec.NewDecoder(data[2:])
	decodeOrigin(d)
	d.Fill(id[:])
	return id
}
