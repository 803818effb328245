package statemachine

import (
	"encoding/binary"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/codec"
	"github.com/detcd/detcd/statemachine/internal/entry"
)

// Shipping is the progress of continuous backup. It is replicated, so that each member can retain
// the entries that are not uploaded yet, and report their age, without contacting the bucket.
type Shipping struct {
	// History is the random name of the backup series. If it is empty, all fields are zero.
	History string
	// Shipped is the index of the last uploaded, restorable entry, as a leader reported it.
	Shipped uint64
	// Written is the index of the last entry that needs uploading. ShipNotes and Raft's own entries
	// do not, or the cluster would never be idle.
	Written uint64
	// SinceUnixMs is the time since which entries await upload. It is 0 if no entry is waiting, or
	// none of them has a timestamp.
	SinceUnixMs int64
	// Uploads records the objects that restore Shipped.
	Uploads Uploads
}

// Behind reports whether entries await upload.
func (s Shipping) Behind() bool { return s.Written > s.Shipped }

// Shipping returns the progress of continuous backup.
func (m *Machine) Shipping() Shipping { return m.shipping }

// Shipping is like Machine.Shipping.
func (v *View) Shipping() Shipping { return v.shipping }

var markOtherSeries = mark.Staged(
	"a backup progress entry names another backup series than the cluster's")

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
		s.Shipped = n.Shipped
		s.Uploads = n.Uploads
		if !s.Behind() {
			s.SinceUnixMs = 0
		}
	}
}

// recordWritten records that the current entry needs uploading.
func (m *Machine) recordWritten(unixMs int64) {
	if s := &m.shipping; s.History != "" {
		s.Written = m.index
		if s.SinceUnixMs == 0 {
			s.SinceUnixMs = unixMs
		}
	}
}

func (s *Shipping) append(b []byte, in format.Version) []byte {
	b = binary.AppendUvarint(codec.AppendString(b, s.History), s.Shipped)
	b = binary.AppendVarint(binary.AppendUvarint(b, s.Written), s.SinceUnixMs)
	return entry.AppendUploads(b, &s.Uploads, in)
}

func decodeShipping(d *codec.Decoder, in format.Version) Shipping {
	return Shipping{History: d.Text(), Shipped: d.Uvarint(), Written: d.Uvarint(),
		SinceUnixMs: d.Varint(), Uploads: entry.DecodeUploads(d, in)}
}
