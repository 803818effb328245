package encode

import (
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/statemachine"
)

// later is a message that is made while it is sent.
type later struct {
	size int
	// next returns the next piece, which is valid until the next call.
	next func() ([]byte, error)
}

// laterRange is a RangeResponse that is encoded while it is sent: a piece at a time, into one
// buffer that stays in the processor's cache. Its values may still be compressed.
type laterRange struct {
	before, after []byte // what stands around the key-values
	result        *statemachine.RangeResult
	done          int // key-values that were in pieces so far
	piece         []byte
}

// pieceLeast is from how many bytes on a piece takes no further key-value.
const pieceLeast = call.PieceBytes

// manySmall says whether an answer is a long list of key-values that have to be copied. To copy
// them all at once would take as much memory again.
func manySmall(r *statemachine.RangeResult) bool {
	return r.Size() >= call.PiecewiseFrom && !canShare(r, r.Size())
}

// InPieces returns the size of a message that is made while it is sent, and what makes its next
// piece. Where next is nil, Marshal encodes the message.
func (c *Codec) InPieces(v any) (size int, next func() ([]byte, error)) {
	m, is := v.(*Encoded)
	if !is || m.later == nil {
		return 0, nil
	}
	c.Sent.Add(uint64(m.later.size))
	return m.later.size, m.later.next
}

func (p *laterRange) encoded() *Encoded {
	return &Encoded{later: &later{len(p.before) + p.result.Size() + len(p.after), p.next}}
}

func (p *laterRange) next() (_ []byte, err error) {
	p.piece, err = p.append(p.piece[:0], pieceLeast)
	return p.piece, err
}

// append appends what comes next, until b has at least so many bytes or the message has ended.
func (p *laterRange) append(b []byte, least int) (_ []byte, err error) {
	b, p.before = append(b, p.before...), nil
	for ; p.done < p.result.Len() && len(b) < least; p.done++ {
		if b, err = p.result.AppendUnpacked(b, p.done); err != nil {
			return nil, err
		}
	}
	if p.done == p.result.Len() {
		b, p.after = append(b, p.after...), nil
	}
	return b, nil
}
