package statemachine

import (
	"encoding/binary"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Following is the replication and promotion state of a shadow, and zero for any other cluster. Its
// slices are never modified in place.
type Following struct {
	Phase logentry.Phase
	// Step counts phase changes. A result from one step is invalid in the next.
	Step   uint64
	Source logentry.Source
	// Stopped is the reason why replication has stopped, or empty.
	Stopped string
	// LastError is the leader's current error, which may be transient.
	LastError string
	// Equal is the last revision at which the hashes matched, and EqualUnixMs the time of that
	// check. Compared is set if it was during the current promotion.
	Equal, EqualUnixMs int64
	Compared           bool
	// Users identifies the state of the source's users and roles that was copied.
	Users logentry.UsersMark
	// RootOnly is set while the source has authentication, and the copy of its users may be
	// outdated. Only users with the root role are then served.
	RootOnly bool
	// LastHash is the ChangesHash of the newest revision.
	LastHash uint64
	// Final is the source's last revision, from Frozen on. If Forced is set, the operator forced
	// the promotion, and Final is the last replicated revision.
	Final  int64
	Forced bool
	// TermOffset is added to the Raft term that clients see, after a promotion.
	TermOffset uint64
	Promotion  Promotion
}

// Following returns the cluster's state as a shadow.
func (m *Machine) Following() *Following { return &m.following }

// Following is like Machine.Following. The caller must not modify the result.
func (v *View) Following() *Following { return &v.following }

// Obstacles returns the reasons why a promotion cannot start, each with its remedy.
func (f *Following) Obstacles() (reasons []string) {
	switch {
	case f.Stopped != "":
		return []string{"the shadow has stopped following: " + f.Stopped}
	case f.Phase == logentry.Copying:
		return []string{"the source's data is still being copied: wait"}
	case f.Phase == logentry.Thawing: // the request that clears the alarm may be in flight
		return []string{"a promotion is being aborted: wait until the source is running and thawed"}
	case f.Phase == logentry.Shadowing && f.Source.Alarmed:
		reasons = append(reasons, "the source has a CORRUPT alarm: repair the source, or, if a "+
			"promotion left the alarm, run `detcdctl follow abort`")
	}
	if f.Phase == logentry.Shadowing && f.Promotion.Preflight != "" {
		reasons = append(reasons, strings.Split(f.Promotion.Preflight, "\n")...)
	}
	return append(reasons, f.Source.Unwatched()...)
}

// RefusesWrites returns the error for a write while Phase.Follows. The write has had no effect.
func (f *Following) RefusesWrites() error {
	return status.Errorf(codes.FailedPrecondition, "detcd: this cluster is a shadow, and does "+
		"not accept writes: send them to %s", strings.Join(f.Source.Endpoints, ","))
}

func (f *Following) append(b []byte) []byte {
	if b = append(b, byte(f.Phase)); f.Phase == logentry.NoShadow {
		return b
	}
	b = logentry.AppendSource(binary.AppendUvarint(b, f.Step), &f.Source)
	b = codec.AppendString(codec.AppendString(b, f.Stopped), f.LastError)
	b = binary.AppendVarint(binary.AppendVarint(b, f.Equal), f.EqualUnixMs)
	b = codec.AppendBool(b, f.Compared)
	b = binary.AppendUvarint(logentry.AppendUsersMark(b, f.Users), f.LastHash)
	b = codec.AppendBool(binary.AppendVarint(b, f.Final), f.Forced)
	return binary.AppendUvarint(b, f.TermOffset)
}

func decodeFollowing(d *codec.Decoder) Following {
	phase := logentry.DecodePhase(d)
	if phase == logentry.NoShadow {
		return Following{}
	}
	return Following{Phase: phase, Step: d.Uvarint(), Source: logentry.DecodeSource(d),
		Stopped: d.Text(), LastError: d.Text(), Equal: d.Varint(), EqualUnixMs: d.Varint(),
		Compared: d.Bool(), Users: logentry.DecodeUsersMark(d), LastHash: d.Uvarint(),
		Final: d.Varint(), Forced: d.Bool(), TermOffset: d.Uvarint()}
}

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

// guardsShadow reports whether this is a shadow with the features of format.GuardedShadows.
func (h *head) guardsShadow() bool {
	return h.format >= format.GuardedShadows && h.following.Phase.Follows()
}

var (
	errOldFormat = failedPrecondition("this needs format version 13: finish upgrading the shadow's members")
	errNotFrozen = failedPrecondition("the source is not frozen: attest a stop only when the promotion " +
		"waits for it")

	markCancelled = mark.Rare("a shadow cancels its promotion")
)

// applyPromotionControl applies the kinds from format version FileNames on.
func (m *Machine) applyPromotionControl(r *logentry.Follow) error {
	f := &m.following
	switch {
	case !m.storesPromotion():
		return errOldFormat
	case f.Phase == logentry.Promoted:
	case r.Kind == logentry.FollowPreflight:
		f.Promotion.Preflight = r.Text
	case r.Kind == logentry.FollowRootOnly:
		m.setRootOnly(r.Revision != 0)
	case r.Kind == logentry.FollowAttest:
		return f.attest(r)
	case !f.Phase.Promoting():
		return ErrStaleStep
	case r.Kind == logentry.FollowRenew:
		m.renewPromotion(r.Revision)
	case r.Step != f.Step:
		return ErrStaleStep
	default:
		f.cancel(r.Text)
	}
	return nil
}

func (m *Machine) beginPromotion(deadlineMs int64) {
	f := &m.following
	f.Compared = false
	f.enter(logentry.Freezing)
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

func (f *Following) attest(r *logentry.Follow) error {
	if f.Phase < logentry.Frozen || r.Step <= f.Promotion.Began {
		return errNotFrozen
	}
	ids := slices.Clone(f.Promotion.Attested)
	for _, m := range r.Source.Members {
		if !slices.ContainsFunc(f.Source.Members, func(o logentry.SourceMember) bool { return o.ID == m.ID }) {
			return failedPrecondition("the source has no such member: the shadow's status lists them")
		}
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	f.Promotion.Attested = slices.Compact(ids)
	return nil
}

// cancel skips the thaw if the alarm cannot have been raised: any alarm is then the source's own.
func (f *Following) cancel(reason string) {
	markCancelled.Hit()
	f.Promotion.Cancelled = reason
	if f.Phase == logentry.Freezing && !f.Compared {
		f.enter(logentry.Shadowing)
		return
	}
	f.enter(logentry.Thawing)
}
