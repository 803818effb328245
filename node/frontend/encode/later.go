package encode

import (
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/statemachine"
)

// lazyMessage is a message that is made while it is sent.
type lazyMessage struct {
	size int
	// next returns the next piece, which is valid until the next call.
	next func() ([]byte, error)
}

// lazyRange is a RangeResponse that is encoded while it is sent: a piece at a time, into one
// buffer that stays in the processor's cache. Its values may still be compressed.
type lazyRange struct {
	before, after []byte // what stands around the key-values
	result        *statemachine.RangeResult
	nextKV        int // key-values that were in pieces so far
	chunk         []byte
}

// minChunkBytes is from how many bytes on a piece takes no further key-value.
const minChunkBytes = call.PieceBytes

// hasManySmallKVs says whether an answer is a long list of key-values that have to be copied. To copy
// them all at once would take as much memory again.
func hasManySmallKVs(r *statemachine.RangeResult) bool {
	return r.Size() >= call.PiecewiseFrom && !canShare(r, r.Size())
}

// InPieces returns the size of a message that is made while it is sent, and what makes its next
// piece. Where next is nil, Marshal encodes the message.
func (c *Codec) InPieces(v any) (size int, next func() ([]byte, error)) {
	m, ok := v.(*Encoded)
	if !ok || m.lazy == nil {
		return 0, nil
	}
	c.Sent.Add(uint64(m.lazy.size))
	return m.lazy.size, m.lazy.next
}

func (p *lazyRange) encoded() *Encoded {
	return &Encoded{lazy: &lazyMessage{len(p.before) + p.result.Size() + len(p.after), p.next}}
}

func (p *lazyRange) next() (_ []byte, err error) {
	p.chunk, err = p.append(p.chunk[:0], minChunkBytes)
	return p.chunk, err
}

// append appends what comes next, until b has at least so many bytes or the message has ended.
func (p *lazyRange) append(b []byte, minLen int) (_ []byte, err error) {
	b, p.before = append(b, p.before...), nil
	for ; p.nextKV < p.result.Len() && len(b) < minLen; p.nextKV++ {
		if b, err = p.result.AppendUnpacked(b, p.nextKV); err != nil {
			return nil, err
		}
	}
	if p.nextKV == p.result.Len() {
		b, p.after = append(b, p.after...), nil
	}
	return b, nil
}
