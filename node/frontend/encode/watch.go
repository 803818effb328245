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
	header       []byte
	cachedHeader Header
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
		return lazyWatch(e.prefix, r.Large)
	}
	e.events, e.parts = r.Events, [2]mem.Buffer{&e.prefix, &e.events} // slices would be copied to the heap
	e.message.data = e.parts[:]
	return &e.message
}

func (e *WatchEncoder) headerAt(h Header, revision int64) []byte {
	if h.Revision = revision; h != e.cachedHeader {
		e.header, e.cachedHeader = h.appendFields(e.header[:0]), h
	}
	return e.header
}

// maxResponseOverhead bounds a response with its prefix, beside its events and its reason.
const maxResponseOverhead = maxHeaderLen + 48

// EncodeSmall writes the first n responses, each behind its prefix: as many as fit into a piece.
func (e *WatchEncoder) EncodeSmall(c *Codec, h Header, responses []watch.Response) (_ mem.BufferSlice, n int) {
	size := 0
	for ; n < len(responses) && responses[n].Large == nil; n++ {
		responseSize := maxResponseOverhead + len(responses[n].Events) + len(responses[n].CancelReason)
		if size+responseSize > chunkSize {
			break
		}
		size += responseSize
	}
	if n == 0 {
		return nil, 0
	}
	prefix := rpc.Prefix(0, false)
	encoded := encodePooled(size, func(b []byte) []byte {
		for i := range responses[:n] {
			at := len(b)
			b = responses[i].Append(append(b, prefix[:]...), e.headerAt(h, responses[i].Revision))
			prefix = rpc.Prefix(len(b)-at-len(prefix), false)
			copy(b[at:], prefix[:])
		}
		return b
	})
	c.Sent.Add(uint64(encoded.data.Len() - n*len(prefix)))
	return encoded.data, n
}

// lazyWatch is a WatchResponse whose events are read while it is sent.
func lazyWatch(before []byte, events *watch.Large) *Encoded {
	size, next := events.Pieces()
	return &Encoded{lazy: &lazyMessage{len(before) + size, func() (chunk []byte, err error) {
		if chunk, before = before, nil; chunk == nil {
			return next()
		}
		return chunk, nil
	}}}
}

// Forget lets go of what was sent.
func (e *WatchEncoder) Forget() { e.events = nil }
