package wire

import (
	"google.golang.org/grpc/mem"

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
	if h.Revision = r.Revision; h != e.of {
		e.header, e.of = h.appendFields(e.header[:0]), h
	}
	bare := *r
	bare.Events = nil
	e.prefix = bare.Append(e.prefix[:0], e.header)
	if r.Large != nil {
		return laterWatch(e.prefix, r.Large)
	}
	e.events, e.parts = r.Events, [2]mem.Buffer{&e.prefix, &e.events} // slices would be copied to the heap
	e.message.data = e.parts[:]
	return &e.message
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
