package encode

import (
	"google.golang.org/grpc/mem"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/statemachine"
)

const (
	// Answers of up to pieceSize bytes are put together in one piece of memory from gRPC's pool.
	// Larger ones go out in parts. The pool must not be asked for more: its next size is 1 MiB, so
	// a waiting answer would take up to 32 times what it counts for.
	pieceSize = 32 << 10
)

// inParts is an answer of about size bytes: what stands before the key-values, these, and what stands after them.
func inParts(before []byte, r *statemachine.RangeResult, size int, after []byte) *Encoded {
	if canShare(r, size) {
		return shared(before, r, after)
	}
	return inPieces(before, r, size, after)
}

// canShare says whether the key-values of an answer of that size are sent as they are stored.
func canShare(r *statemachine.RangeResult, size int) bool {
	if r.Len() == 0 {
		return false
	}
	_, stored := r.EncodedKV(0)
	return stored && size/r.Len() >= call.SharedFrom
}

// headMax bounds the tag and length of a key-value.
const headMax = 6

// shared sends the stored bytes themselves, which never change.
func shared(before []byte, r *statemachine.RangeResult, after []byte) *Encoded {
	n := r.Len()
	parts := make(mem.BufferSlice, 0, 2*n+1)
	heads := make([]byte, 0, len(before)+headMax*n)
	heads = append(heads, before...)
	// One piece of memory holds all parts: a pointer to one is a mem.Buffer without memory of its own.
	room := make([]mem.SliceBuffer, 2*n)
	start := 0
	for i := range n {
		heads = r.AppendKVHead(heads, i)
		kv, _ := r.EncodedKV(i)
		room[2*i], room[2*i+1] = heads[start:len(heads):len(heads)], kv
		parts = append(parts, &room[2*i], &room[2*i+1])
		start = len(heads)
	}
	if len(after) > 0 {
		parts = append(parts, mem.SliceBuffer(after))
	}
	return &Encoded{data: parts}
}

// inPieces copies the key-values into pieces of memory that are used again, each as soon as it is sent.
func inPieces(before []byte, r *statemachine.RangeResult, size int, after []byte) *Encoded {
	pool := mem.DefaultBufferPool()
	parts := make(mem.BufferSlice, 0, size/pieceSize+2)
	piece := pool.Get(pieceSize)
	*piece = (*piece)[:0]
	put := func(b []byte) {
		for len(b) > 0 {
			if len(*piece) == pieceSize {
				parts = append(parts, mem.NewBuffer(piece, pool))
				piece = pool.Get(pieceSize)
				*piece = (*piece)[:0]
			}
			n := min(len(b), pieceSize-len(*piece))
			*piece = append(*piece, b[:n]...)
			b = b[n:]
		}
	}
	put(before)
	var one []byte
	for i := range r.Len() {
		one = r.AppendKV(one[:0], i)
		put(one)
	}
	put(after)
	return &Encoded{data: append(parts, mem.NewBuffer(piece, pool))}
}
