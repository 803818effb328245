package statemachine

import (
	"encoding/binary"
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/codec"
)

// Promotion is the preflight result and the operator's requests. It is zero before format version
// FileNames. Its lists are never changed in place.
type Promotion struct {
	// Preflight has the obstacles that the leader found at the source, one per line.
	Preflight string
	// Dissent names the minority of the source's members whose hash differs.
	Dissent string
	// Began is the first step of the latest promotion.
	Began uint64
	// Renewals counts the operator's requests. The promotion expires DeadlineMs after the last one;
	// 0 means that the client does not renew.
	Renewals   uint64
	DeadlineMs int64
	// Attested are the source's members that the operator has declared stopped.
	Attested []uint64
	// Cancelled is why the shadow itself ended the latest promotion.
	Cancelled string
}

func (p *Promotion) append(b []byte) []byte {
	b = codec.AppendString(codec.AppendString(b, p.Preflight), p.Dissent)
	b = binary.AppendUvarint(binary.AppendUvarint(b, p.Began), p.Renewals)
	b = codec.AppendString(binary.AppendVarint(b, p.DeadlineMs), p.Cancelled)
	b = binary.AppendUvarint(b, uint64(len(p.Attested)))
	for _, id := range p.Attested {
		b = binary.AppendUvarint(b, id)
	}
	return b
}

func decodePromotion(d *codec.Decoder) Promotion {
	p := Promotion{Preflight: d.Text(), Dissent: d.Text(), Began: d.Uvarint(),
		Renewals: d.Uvarint(), DeadlineMs: d.Varint(), Cancelled: d.Text()}
	for range d.Count() {
		p.Attested = append(p.Attested, d.Uvarint())
	}
	return p
}

func (h *head) storesPromotion() bool { return h.format.Parts().State >= format.FileNames }

var (
	errOldFormat = refusal("this needs format version 13: finish upgrading the shadow's members")
	errNotFrozen = refusal("the source is not frozen: attest a stop only when the promotion " +
		"waits for it")

	markCancelled = mark.Rare("a shadow cancels its promotion")
)

// steerPromotion applies the kinds that format version FileNames added.
func (m *Machine) steerPromotion(r *Follow) error {
	f := &m.following
	switch {
	case !m.storesPromotion():
		return errOldFormat
	case f.Phase == Promoted:
	case r.Kind == FollowPreflight:
		f.Promotion.Preflight = r.Text
	case r.Kind == FollowAttest:
		return f.attest(r)
	case !f.Phase.Promoting():
		return ErrOvertaken
	case r.Kind == FollowRenew:
		m.renewPromotion(r.Revision)
	case r.Step != f.Step:
		return ErrOvertaken
	default:
		f.cancel(r.Text)
	}
	return nil
}

func (m *Machine) beginPromotion(deadlineMs int64) {
	f := &m.following
	f.Compared = false
	f.enter(Freezing)
	if m.storesPromotion() {
		f.Promotion.Began = f.Step
		f.Promotion.Attested = nil
		f.Promotion.Cancelled = ""
	}
	m.renewPromotion(deadlineMs)
}

func (m *Machine) renewPromotion(deadlineMs int64) {
	if m.storesPromotion() {
		m.following.Promotion.Renewals++
		m.following.Promotion.DeadlineMs = deadlineMs
	}
}

func (f *Following) attest(r *Follow) error {
	if f.Phase < Frozen || r.Step <= f.Promotion.Began {
		return errNotFrozen
	}
	ids := slices.Clone(f.Promotion.Attested)
	for _, m := range r.Source.Members {
		if !slices.ContainsFunc(f.Source.Members, func(o SourceMember) bool { return o.ID == m.ID }) {
			return refusal("the source has no such member: the shadow's status lists them")
		}
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	f.Promotion.Attested = slices.Compact(ids)
	return nil
}

// cancel skips the thaw if the alarm cannot have been raised: any alarm is then the source's own.
func (f *Following) cancel(why string) {
	markCancelled.Hit()
	f.Promotion.Cancelled = why
	if f.Phase == Freezing && !f.Compared {
		f.enter(Shadowing)
		return
	}
	f.enter(Thawing)
}
