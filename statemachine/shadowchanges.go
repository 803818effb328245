package statemachine

import (
	"encoding/binary"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// stagedPiece is an encoded part of a revision that has not fully arrived.
type stagedPiece struct {
	number  int64
	changes []byte
}

func (p stagedPiece) append(b []byte) []byte {
	return codec.AppendString(binary.AppendVarint(b, p.number), p.changes)
}

func decodeStagedPiece(d *codec.Decoder) stagedPiece {
	return stagedPiece{d.Varint(), slices.Clone(d.Bytes())}
}

func (m *Machine) discardStaged() { m.staged.Replace(nil) }

var (
	markStaged   = mark.Rare("a shadow stages a piece of a large revision")
	markRestaged = mark.Rare("a shadow discards the staged pieces of a revision, and starts over")
	markUnfrozen = mark.Rare("a frozen source writes a revision")
)

// followChanges applies the source's changes. If they do not follow from the state, the shadow
// stops. leases are the new ones of their keys, and gapsEnd is as for copyGap.
func (m *Machine) followChanges(c *logentry.Changes, leases []logentry.Lease, gapsEnd int64) error {
	f := &m.following
	if c.After != m.Revision() || c.Piece != 0 && c.Piece != int64(m.staged.Len()) ||
		c.Copied && f.Phase != logentry.Copying {
		return ErrStaleStep
	}
	if m.guardsShadow() {
		m.syncLeases(leases)
	}
	if f.Phase > logentry.Freezing {
		markUnfrozen.Hit()
		if m.storesPromotion() {
			f.cancel("the source's alarm was lifted, and it accepted a write")
		} else {
			f.enter(logentry.Freezing)
		}
	}
	if c.Copied {
		f.Users = logentry.UsersMark{} // users are copied last, and mark the copy as complete
	}
	if c.Piece == 0 {
		markRestaged.HitIf(m.staged.Len() > 0)
		m.discardStaged()
	}
	if c.More {
		markStaged.Hit()
		m.staged.Put(stagedPiece{c.Piece, logentry.AppendFollowed(nil, c.List)})
		return nil
	}
	if c.Copied {
		m.keys.SetAuthor(nil) // the time of these writes is unknown
	}
	for list := m.takeStaged(c.List); len(list) > 0 && m.Revision() < m.maxRevision; {
		n := 1
		for n < len(list) && list[n].Mod == list[0].Mod {
			n++
		}
		m.copyGap(list[0].Mod-1, c, gapsEnd)
		if reason := m.validateRevision(list[:n], c); reason != "" {
			m.stopFollowing(reason)
			return nil
		}
		m.followRevision(list[:n], c)
		list = list[n:]
	}
	if c.Copied && c.Head >= m.Revision() && c.Head <= m.maxRevision {
		m.copyGap(c.Head, c, gapsEnd)
		m.keys.AdvanceTo(c.Head) // the last changes may be compacted away
		m.compactCopy(c.Compacted)
	}
	return nil
}

// copyGap skips to a revision before which the source's snapshot has no change, if the source has
// skipped those revisions: they are not compacted, and not after gapsEnd, where its last gap ends.
func (m *Machine) copyGap(to int64, c *logentry.Changes, gapsEnd int64) {
	if c.Copied && m.format >= format.Gaps && to > max(m.Revision(), c.Compacted) && to <= gapsEnd {
		m.keys.SkipTo(to)
	}
}

// takeStaged removes the staged pieces, and returns their changes followed by last.
func (m *Machine) takeStaged(last []logentry.Followed) (list []logentry.Followed) {
	if m.staged.Len() == 0 {
		return last
	}
	for _, p := range m.staged.Rows() {
		list = logentry.DecodeFollowed(codec.NewDecoder(p.changes), list)
	}
	m.discardStaged()
	return append(list, last...)
}

// validateRevision returns the reason why list cannot be the next revision, or "" if it can.
func (m *Machine) validateRevision(list []logentry.Followed, changes *logentry.Changes) string {
	main := list[0].Mod
	sparse := changes.Copied && main <= changes.Compacted
	// The source's snapshot may have no change at its compact revision.
	isNext := main == m.Revision()+1 || changes.Copied && main > m.Revision() && main <= changes.Compacted+1
	if !isNext {
		return fmt.Sprintf("after revision %d the source has sent revision %d", m.Revision(), main)
	}
	var changed map[string]*logentry.Followed // in this revision; never iterated
	if len(list) > 1 && slices.ContainsFunc(list, func(c logentry.Followed) bool { return c.Number != 0 }) {
		changed = map[string]*logentry.Followed{}
	}
	for i := range list {
		c := &list[i]
		malformed := len(c.Key) == 0 || c.Number < 0 || c.Sub < 0 || max(c.Sub, int64(i)) >= store.MaxSubs ||
			changes.Copied && i > 0 && c.Sub <= list[i-1].Sub
		if malformed || !sparse && !isSuccessor(c, m.previousKV(c.Key, changed)) {
			return fmt.Sprintf("change %d of the source's revision %d does not go on from the "+
				"version of its key that the shadow has", i, main)
		}
		if changed != nil {
			changed[string(c.Key)] = c
		}
	}
	return ""
}

// previousKV returns the version that a change of key replaces. Its Number is 0 if there is none.
func (m *Machine) previousKV(
	key []byte, changed map[string]*logentry.Followed,
) (old store.KeyValue) {
	if c := changed[string(key)]; c != nil {
		return c.KeyValue
	}
	if v := m.keys.Current(key); v != nil {
		return v.Fields()
	}
	return old
}

func isSuccessor(c *logentry.Followed, old store.KeyValue) bool {
	switch {
	case c.Number == 0:
		return old.Number != 0
	case old.Number == 0:
		return c.Number == 1 && c.Create == c.Mod
	}
	return c.Number == old.Number+1 && c.Create == old.Create
}

// followRevision applies the validated changes of one revision.
func (m *Machine) followRevision(list []logentry.Followed, changes *logentry.Changes) {
	main := list[0].Mod
	m.keys.AdvanceTo(main - 1)
	if changes.Copied {
		m.compactCopy(changes.Compacted)
	}
	for i := range list {
		c := &list[i]
		sub := int64(i)
		if changes.Copied {
			sub = c.Sub
		}
		m.keys.SetSubRevision(sub)
		if c.Number != 0 {
			if l := (logentry.Lease{ID: c.Lease}); l.ID != 0 && !m.leases.Has(l) {
				m.leases.Put(l) // its TTL arrives later
			}
			m.putVersion(&c.KeyValue)
		} else if m.keys.Current(c.Key) != nil {
			m.delete(c.Key)
		} else if changes.Copied && main == changes.Compacted {
			m.copyTombstone(c.Key)
		}
	}
	m.keys.AdvanceTo(main)
	m.following.LastHash = logentry.ChangesHash(0, list)
	if changes.Copied {
		m.compactCopy(changes.Compacted)
	}
}

// compactCopy compacts to the compact revision of the source's snapshot, once the state has reached
// it.
func (m *Machine) compactCopy(to int64) {
	if to > m.CompactRevision() && to <= m.Revision() {
		_, _ = m.compact(&pb.CompactionRequest{Revision: to}) // cannot fail for this revision
	}
}

var markTombstoneCopied = mark.Rare(
	"a shadow copies a tombstone whose deleted version is compacted")

// copyTombstone stores a tombstone at the compact revision. The deleted version is compacted, but a
// watch may start at that revision.
func (m *Machine) copyTombstone(key []byte) {
	markTombstoneCopied.Hit()
	m.keys.PutTombstone(key)
}
