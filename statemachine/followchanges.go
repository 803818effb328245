package statemachine

import (
	"encoding/binary"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/internal/codec"
	"github.com/detcd/detcd/statemachine/internal/entry"
	"github.com/detcd/detcd/statemachine/store"
)

// stagedPiece is a row of the table of pieces that wait: changes, encoded.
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
	markStaged   = mark.Rare("a revision comes to a shadow in pieces")
	markRestaged = mark.Rare("a revision in pieces begins again")
	markUnfrozen = mark.Rare("a source that was frozen makes a revision")
)

// followChanges applies changes. Where they do not go on from the state, the shadow stops.
func (m *Machine) followChanges(c *Changes) error {
	f := &m.following
	if c.After != m.Revision() || c.Piece != 0 && c.Piece != int64(m.staged.Len()) ||
		c.Copied && f.Phase != Copying {
		return ErrOvertaken
	}
	if f.Phase > Freezing {
		markUnfrozen.Hit()
		if m.storesPromotion() {
			f.cancel("the source's alarm was lifted, and it accepted a write")
		} else {
			f.enter(Freezing)
		}
	}
	if c.Copied {
		f.Users = UsersMark{} // they are copied last, and say that a copy is whole
	}
	if c.Piece == 0 {
		markRestaged.HitIf(m.staged.Len() > 0)
		m.discardStaged()
	}
	if c.More {
		markStaged.Hit()
		m.staged.Put(stagedPiece{c.Piece, entry.AppendFollowed(nil, c.List)})
		return nil
	}
	if c.Copied {
		m.keys.SetAuthor(nil) // nobody knows when these were written
	}
	for list := m.takeStaged(c.List); len(list) > 0 && m.Revision() < m.maxRevision; {
		n := 1
		for n < len(list) && list[n].Mod == list[0].Mod {
			n++
		}
		if reason := m.validateRevision(list[:n], c); reason != "" {
			m.stopFollowing(reason)
			return nil
		}
		m.followRevision(list[:n], c)
		list = list[n:]
	}
	if c.Copied && c.Head >= m.Revision() && c.Head <= m.maxRevision {
		m.keys.AdvanceTo(c.Head) // the last changes may be compacted away
		m.compactCopy(c.Compacted)
	}
	return nil
}

// takeStaged takes the pieces that wait out of the state, and puts them before the last one.
func (m *Machine) takeStaged(last []Followed) (list []Followed) {
	if m.staged.Len() == 0 {
		return last
	}
	for _, p := range m.staged.Rows() {
		list = entry.DecodeFollowed(codec.NewDecoder(p.changes), list)
	}
	m.discardStaged()
	return append(list, last...)
}

// validateRevision says why the changes of one revision can't be the next; empty: they can.
func (m *Machine) validateRevision(list []Followed, changes *Changes) string {
	main := list[0].Mod
	sparse := changes.Copied && main <= changes.Compacted
	// A snapshot may have nothing of the revision up to which it is compacted.
	isNext := main == m.Revision()+1 || changes.Copied && main > m.Revision() && main <= changes.Compacted+1
	if !isNext {
		return fmt.Sprintf("after revision %d the source has sent revision %d", m.Revision(), main)
	}
	var changed map[string]*Followed // in this revision; looked up, never ranged
	if len(list) > 1 && slices.ContainsFunc(list, func(c Followed) bool { return c.Number != 0 }) {
		changed = map[string]*Followed{}
	}
	for i := range list {
		c := &list[i]
		malformed := len(c.Key) == 0 || c.Number < 0 || c.Sub < 0 || max(c.Sub, int64(i)) >= store.SubsMost ||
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

// previousKV is the version that a change of a key replaces; Number 0: the key does not exist.
func (m *Machine) previousKV(key []byte, changed map[string]*Followed) (old store.KeyValue) {
	if c := changed[string(key)]; c != nil {
		return c.KeyValue
	}
	if v := m.keys.Current(key); v != nil {
		return v.Fields()
	}
	return old
}

func isSuccessor(c *Followed, old store.KeyValue) bool {
	switch {
	case c.Number == 0:
		return old.Number != 0
	case old.Number == 0:
		return c.Number == 1 && c.Create == c.Mod
	}
	return c.Number == old.Number+1 && c.Create == old.Create
}

// followRevision makes a revision of changes that fit.
func (m *Machine) followRevision(list []Followed, changes *Changes) {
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
			if l := (Lease{ID: c.Lease}); l.ID != 0 && !m.leases.Has(l) {
				m.leases.Put(l) // its TTL follows
			}
			m.putVersion(&c.KeyValue)
		} else if m.keys.Current(c.Key) != nil {
			m.delete(c.Key)
		} else if changes.Copied && main == changes.Compacted {
			m.copyTombstone(c.Key)
		}
	}
	m.keys.AdvanceTo(main)
	m.following.LastHash = ChangesHash(0, list)
	if changes.Copied {
		m.compactCopy(changes.Compacted)
	}
}

// compactCopy compacts as the snapshot is, once the state has come so far.
func (m *Machine) compactCopy(to int64) {
	if to > m.CompactRevision() && to <= m.Revision() {
		_, _ = m.compact(&pb.CompactionRequest{Revision: to}) // it refuses nothing else
	}
}

var markTombstoneCopied = mark.Rare("a shadow copies a deletion whose key is compacted away")

// copyTombstone enters a deletion at the compacted revision. What it has deleted can't be read any
// more, but a watch may begin there.
func (m *Machine) copyTombstone(key []byte) {
	markTombstoneCopied.Hit()
	m.keys.PutTombstone(key)
}
