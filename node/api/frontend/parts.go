package frontend

import (
	"google.golang.org/grpc/mem"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// chunkSize is the largest response that is encoded into one buffer from gRPC's pool. Larger
// ones are split. The pool's next size is 1 MiB, so a waiting response could use 32 times its
// reservation.
var chunkSize = mark.NewThreshold("encode.chunkSize", 256, 32<<10)

// bufferPool is gRPC's pool, with the release of a buffer marked.
type bufferPool struct{}

func (bufferPool) Get(size int) *[]byte { return mem.DefaultBufferPool().Get(size) }

func (bufferPool) Put(b *[]byte) {
	mark.Recycle(*b)
	mem.DefaultBufferPool().Put(b)
}

// encodeParts encodes a response of about size bytes: before, the key-values, and after.
func encodeParts(before []byte, r *mvcc.RangeResult, size int, after []byte) *encoded {
	if canShare(r, size) {
		return encodeShared(before, r, after)
	}
	return encodeCopied(before, r, size, after)
}

// canShare reports whether the key-values of a response can be sent without copying.
func canShare(r *mvcc.RangeResult, size int) bool {
	if r.Len() == 0 {
		return false
	}
	_, stored := r.EncodedKV(0)
	return stored && size/r.Len() >= call.ZeroCopyThreshold
}

// maxKVHeadLen bounds the tag and length of a key-value.
const maxKVHeadLen = 6

// encodeShared returns a response that aliases the stored key-values, which are immutable.
func encodeShared(before []byte, r *mvcc.RangeResult, after []byte) *encoded {
	n := r.Len()
	parts := make(mem.BufferSlice, 0, 2*n+1)
	heads := make([]byte, 0, len(before)+maxKVHeadLen*n)
	heads = append(heads, before...)
	// Allocate all parts at once: a pointer into the slice is a mem.Buffer without an allocation.
	buffers := make([]mem.SliceBuffer, 2*n)
	start := 0
	for i := range n {
		heads = r.AppendKVHead(heads, i)
		kv, _ := r.EncodedKV(i)
		buffers[2*i], buffers[2*i+1] = heads[start:len(heads):len(heads)], kv
		parts = append(parts, &buffers[2*i], &buffers[2*i+1])
		start = len(heads)
	}
	if len(after) > 0 {
		parts = append(parts, mem.SliceBuffer(after))
	}
	return &encoded{data: parts}
}

// encodeCopied copies the key-values into pooled buffers. Each is reused as soon as it is sent.
func encodeCopied(before []byte, r *mvcc.RangeResult, size int, after []byte) *encoded {
	var pool bufferPool
	parts := make(mem.BufferSlice, 0, size/chunkSize.Get()+2)
	chunk := pool.Get(chunkSize.Get())
	*chunk = (*chunk)[:0]
	put := func(b []byte) {
		for len(b) > 0 {
			if len(*chunk) == chunkSize.Get() {
				parts = append(parts, mem.NewBuffer(chunk, pool))
				chunk = pool.Get(chunkSize.Get())
				*chunk = (*chunk)[:0]
			}
			n := min(len(b), chunkSize.Get()-len(*chunk))
			*chunk = append(*chunk, b[:n]...)
			b = b[n:]
		}
	}
	put(before)
	var kv []byte
	for i := range r.Len() {
		kv = r.AppendKV(kv[:0], i)
		put(kv)
	}
	put(after)
	return &encoded{data: append(parts, mem.NewBuffer(chunk, pool))}
}
