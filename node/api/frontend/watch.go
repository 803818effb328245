package frontend

import (
	"google.golang.org/grpc/mem"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/watch"
)

// watchEncoder encodes the responses of a watch stream. Watchers share the memory of their encoded
// events; only the preceding fields are encoded for each.
type watchEncoder struct {
	// header is the encoding of cachedHeader.
	header       []byte
	cachedHeader responseHeader
	// message is the last response. Its parts point to prefix and events, which has the response's
	// Events and Shared.
	message encoded
	parts   [5]mem.Buffer
	prefix  mem.SliceBuffer
	events  [4]mem.SliceBuffer
}

// Encode encodes a WatchResponse. The next call overwrites the result, so the sender must have
// copied it by then. detcd's gRPC server does; grpc-go's would not.
func (e *watchEncoder) Encode(h responseHeader, r *watch.Response) *encoded {
	withoutEvents := *r
	withoutEvents.Events = nil
	withoutEvents.Shared = nil
	e.prefix = withoutEvents.Append(mark.Recycle(e.prefix), e.headerAt(h, r.Revision))
	if r.Large != nil {
		return lazyWatch(e.prefix, r.Large)
	}
	e.events = [4]mem.SliceBuffer{r.Events}
	e.message.data = append(e.parts[:0], &e.prefix, &e.events[0]) // pointers avoid allocations
	for i, part := range r.Shared {
		e.events[i+1] = part
		e.message.data = append(e.message.data, &e.events[i+1])
	}
	return &e.message
}

func (e *watchEncoder) headerAt(h responseHeader, revision int64) []byte {
	h.Revision = revision
	if h != e.cachedHeader {
		e.header = h.appendFields(mark.Recycle(e.header))
		e.cachedHeader = h
	}
	return e.header
}

// maxResponseOverhead bounds a response and its prefix, excluding events and cancel reason.
const maxResponseOverhead = maxHeaderLen + 48

// encodeSmall encodes the first n responses with their prefixes: as many as fit in one chunk.
func (e *watchEncoder) encodeSmall(c *Codec, h responseHeader, responses []watch.Response) (_ mem.BufferSlice, n int) {
	size := 0
	for ; n < len(responses) && responses[n].Large == nil; n++ {
		responseSize := maxResponseOverhead + responses[n].EventBytes() + len(responses[n].CancelReason)
		if size+responseSize > chunkSize.Get() {
			break
		}
		size += responseSize
	}
	if n == 0 {
		return nil, 0
	}
	prefix := Prefix(0, false)
	encoded := encodePooled(size, func(b []byte) []byte {
		for i := range responses[:n] {
			start := len(b)
			b = responses[i].Append(append(b, prefix[:]...), e.headerAt(h, responses[i].Revision))
			prefix = Prefix(len(b)-start-len(prefix), false)
			copy(b[start:], prefix[:])
		}
		return b
	})
	c.Sent.Add(uint64(encoded.data.Len() - n*len(prefix)))
	return encoded.data, n
}

// lazyWatch returns a WatchResponse whose events are read while it is sent.
func lazyWatch(before []byte, events *watch.Large) *encoded {
	size, next := events.Pieces()
	return &encoded{lazy: &lazyMessage{len(before) + size, func() (chunk []byte, err error) {
		if chunk, before = before, nil; chunk == nil {
			return next()
		}
		return chunk, nil
	}}}
}

// Forget drops the reference to the events that were sent.
func (e *watchEncoder) Forget() { clear(e.events[:]) }
