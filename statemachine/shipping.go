package statemachine

import (
	"encoding/binary"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/internal/codec"
)

// Shipping says how far the backups in a bucket have come. It is replicated, so that each member
// keeps the log that is not shipped and can tell how old that is, without asking the bucket.
type Shipping struct {
	// History is the random name under which this cluster's backups are kept. Empty: there is none,
	// and all other fields are zero.
	History string
	// Shipped is the last entry that can be restored, as a leader has noted it.
	Shipped uint64
	// Written is the last entry that is worth shipping. Notes of shipping and raft's own entries
	// are not: else a cluster would never be idle.
	Written uint64
	// SinceUnixMs is since when entries wait to be shipped. 0: none does, or none has a time.
	SinceUnixMs int64
}

// Behind says whether entries wait to be shipped.
func (s Shipping) Behind() bool { return s.Written > s.Shipped }

// Shipping is how far the backups have come.
func (m *Machine) Shipping() Shipping { return m.shipping }

// Shipping is the machine's as of this view.
func (v *View) Shipping() Shipping { return v.shipping }

var markOtherSeries = mark.Staged("a note of shipping is about another history than the cluster's")

// applyShipNote applies a note.
func (m *Machine) applyShipNote(n *ShipNote, unixMs int64) {
	s := &m.shipping
	switch {
	case s.History == "" && !n.Ends && n.Shipped == 0:
		*s = Shipping{History: n.History, Written: m.index, SinceUnixMs: unixMs}
	case s.History != n.History:
		markOtherSeries.Hit()
	case n.Ends:
		*s = Shipping{}
	default:
		if n.Shipped > s.Shipped || s.SinceUnixMs == 0 {
			s.SinceUnixMs = max(s.SinceUnixMs, unixMs)
		}
		if s.Shipped = n.Shipped; !s.Behind() {
			s.SinceUnixMs = 0
		}
	}
}

// recordWritten takes notice of an entry that is worth shipping.
func (m *Machine) recordWritten(unixMs int64) {
	if s := &m.shipping; s.History != "" {
		if s.Written = m.index; s.SinceUnixMs == 0 {
			s.SinceUnixMs = unixMs
		}
	}
}

func (s *Shipping) append(b []byte) []byte {
	b = binary.AppendUvarint(codec.AppendString(b, s.History), s.Shipped)
	return binary.AppendVarint(binary.AppendUvarint(b, s.Written), s.SinceUnixMs)
}

func decodeShipping(d *codec.Decoder) Shipping {
	return Shipping{History: d.Text(), Shipped: d.Uvarint(), Written: d.Uvarint(),
		SinceUnixMs: d.Varint()}
}
