package encode

import (
	"google.golang.org/grpc/mem"

	"github.com/detcd/detcd/node/rpc"
	"github.com/detcd/detcd/node/watch"
)

// WatchEncoder encodes the responses of a stream. The events of watchers that share them go to the
// wire from one piece of memory; only what comes before them is written for each.
type WatchEncoder struct {
	// header is the one of the responses as of a revision, encoded.
	header []byte
	of     Header
	// message is the last response. Its parts are prefix and events.
	message        Encoded
	parts          [2]mem.Buffer
	prefix, events mem.SliceBuffer
}

// Encode writes a WatchResponse. The next call overwrites the result, so whoever sends it must have
// copied it by then. detcd's own gRPC server does; the gRPC library's would not.
func (e *WatchEncoder) Encode(h Header, r *watch.Response) *Encoded {
	bare := *r
	bare.Events = nil
	e.prefix = bare.Append(e.prefix[:0], e.headerAt(h, r.Revision))
	if r.Large != nil {
		return laterWatch(e.prefix, r.Large)
	}
	e.events, e.parts = r.Events, [2]mem.Buffer{&e.prefix, &e.events} // slices would be copied to the heap
	e.message.data = e.parts[:]
	return &e.message
}

func (e *WatchEncoder) headerAt(h Header, revision int64) []byte {
	if h.Revision = revision; h != e.of {
		e.header, e.of = h.appendFields(e.header[:0]), h
	}
	return e.header
}

// responseMax bounds a response with its prefix, beside its events and its reason.
const responseMax = headerMax + 48

// EncodeSmall writes the first n responses, each behind its prefix: as many as fit into a piece.
func (e *WatchEncoder) EncodeSmall(c *Codec, h Header, out []watch.Response) (_ mem.BufferSlice, n int) {
	size := 0
	for ; n < len(out) && out[n].Large == nil; n++ {
		more := responseMax + len(out[n].Events) + len(out[n].CancelReason)
		if size+more > pieceSize {
			break
		}
		size += more
	}
	if n == 0 {
		return nil, 0
	}
	prefix := rpc.Prefix(0, false)
	all := pooled(size, func(b []byte) []byte {
		for i := range out[:n] {
			at := len(b)
			b = out[i].Append(append(b, prefix[:]...), e.headerAt(h, out[i].Revision))
			prefix = rpc.Prefix(len(b)-at-len(prefix), false)
			copy(b[at:], prefix[:])
		}
		return b
	})
	c.Sent.Add(uint64(all.data.Len() - n*len(prefix)))
	return all.data, n
}

// laterWatch is a WatchResponse whose events are read while it is sent.
func laterWatch(before []byte, events *watch.Large) *Encoded {
	size, next := events.Pieces()
	return &Encoded{later: &later{len(before) + size, func() (piece []byte, err error) {
		if piece, before = before, nil; piece == nil {
			return next()
		}
		return piece, nil
	}}}
}

// Forget lets go of what was sent.
func (e *WatchEncoder) Forget() { e.events = nil }
