package frontend

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// lazyMessage is a message that is encoded while it is sent.
type lazyMessage struct {
	size int
	// next returns the next chunk, which is valid until the next call.
	next func() ([]byte, error)
}

// lazyRange encodes a RangeResponse one chunk at a time, into a buffer that stays in the CPU cache.
// Its values may still be compressed.
type lazyRange struct {
	before, after []byte // the fields around the key-values
	result        *mvcc.RangeResult
	nextKV        int // index of the next key-value to encode
	chunk         []byte
}

// minChunkBytes is the size at which a chunk takes no more key-values.
const minChunkBytes = call.ChunkBytes

// hasManySmallKVs reports whether a response is a long list of key-values that must be copied.
// Copying them all at once would double its memory.
func hasManySmallKVs(r *mvcc.RangeResult) bool {
	return r.Size() >= call.ChunkedThreshold && !canShare(r, r.Size())
}

// Chunked returns the size of a lazily encoded message, and a function that returns its next
// chunk. If next is nil, use Marshal.
func (c *Codec) Chunked(v any) (size int, next func() ([]byte, error)) {
	m, ok := v.(*encoded)
	if !ok || m.lazy == nil {
		return 0, nil
	}
	c.Sent.Add(uint64(m.lazy.size))
	return m.lazy.size, m.lazy.next
}

func (r *lazyRange) encoded() *encoded {
	return &encoded{lazy: &lazyMessage{len(r.before) + r.result.Size() + len(r.after), r.next}}
}

func (r *lazyRange) next() (_ []byte, err error) {
	r.chunk, err = r.append(mark.Recycle(r.chunk), minChunkBytes)
	return r.chunk, err
}

// append encodes more of the message, until b has at least minLen bytes or the message ends.
func (r *lazyRange) append(b []byte, minLen int) (_ []byte, err error) {
	b = append(b, r.before...)
	r.before = nil
	for ; r.nextKV < r.result.Len() && len(b) < minLen; r.nextKV++ {
		if b, err = r.result.AppendUnpacked(b, r.nextKV); err != nil {
			return nil, err
		}
	}
	if r.nextKV == r.result.Len() {
		b = append(b, r.after...)
		r.after = nil
	}
	return b, nil
}
