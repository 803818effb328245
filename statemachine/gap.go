package statemachine

import (
	"encoding/binary"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// A restored or recovered cluster must not reuse the revisions of the writes that it has lost. The
// tools cannot choose its first revision, as each member is restored separately, by another clock.
// So they only record that a gap is due. Until it exists, each batch proposes one, and the first
// batch makes it before its requests. A member serves only after it has applied a batch of its own.

// DueGap is the state of a new cluster that has yet to skip revisions.
type DueGap struct {
	Due bool
	// Known is the highest revision that the tool saw elsewhere, or 0. It may differ between
	// members, so only proposers read it, and it is not part of the state hash.
	Known int64
}

// ScheduleGap makes the first batch of a new cluster skip revisions, and raises the format version
// for that. A shadow keeps the revisions of its source.
func (m *Machine) ScheduleGap(known int64) {
	if m.following.Phase.Follows() {
		return
	}
	m.setFormat(max(m.format, format.Gaps))
	m.dueGap = DueGap{Due: true, Known: max(known, m.dueGap.Known)}
	m.changed = true
}

// CancelGap undoes the ScheduleGap of a cluster that has never served.
func (m *Machine) CancelGap() {
	m.dueGap = DueGap{}
	m.changed = true
}

// DueGap reports whether the next batch must propose a gap.
func (m *Machine) DueGap() DueGap { return m.dueGap }

// Gaps returns the revisions that were skipped, and are not compacted yet.
func (m *Machine) Gaps() mvcc.Gaps { return m.keys.Gaps() }

// Gaps is like Machine.Gaps.
func (v *View) Gaps() mvcc.Gaps { return v.keys.Gaps() }

// WatchableFrom returns the oldest revision at which a watch may start. No watch crosses a gap:
// even one from before it may have had its events from another cluster.
func (v *View) WatchableFrom() int64 { return max(v.CompactRevision(), v.Gaps().End()) }

// ReadableFrom returns the compact revision or, if that was skipped, the end of its gap.
func (v *View) ReadableFrom() int64 {
	if g, skipped := v.Gaps().Containing(v.CompactRevision()); skipped {
		return g.Next
	}
	return v.CompactRevision()
}

var (
	markGap      = mark.Rare("a new cluster skips revisions")
	markLaterGap = mark.Rare("a batch proposes a gap that an earlier one has made")
)

// applyGap makes a proposed gap, unless another batch has come first.
func (m *Machine) applyGap(g logentry.Gap) {
	if g.Last != m.Revision() {
		markLaterGap.Hit()
		return
	}
	if m.Revision() >= m.maxRevision {
		return
	}
	markGap.Hit()
	m.keys.SkipTo(g.Next)
	m.dueGap = DueGap{}
}

// appendGaps appends the fields that exist from format.Gaps on, except for DueGap.Known.
func (h stateHeader) appendGaps(b []byte) []byte {
	if h.format.Parts().State < format.Gaps {
		return b
	}
	b = binary.AppendUvarint(b, uint64(len(h.gaps)))
	for _, g := range h.gaps {
		b = binary.AppendVarint(binary.AppendVarint(b, g.Last), g.Next)
	}
	return codec.AppendBool(b, h.dueGap.Due)
}

// decodeGaps decodes the output of appendGaps, and DueGap.Known, which follows if a gap is due.
func (h *stateHeader) decodeGaps(d *codec.Decoder) {
	for range d.Count() {
		h.gaps = append(h.gaps, mvcc.Gap{Last: d.Varint(), Next: d.Varint()})
	}
	h.dueGap.Due = d.Bool()
	if h.dueGap.Due {
		h.dueGap.Known = d.Varint()
	}
}
