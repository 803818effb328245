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

// piece is a row of the table of pieces that wait: changes, encoded.
type piece struct {
	number  int64
	changes []byte
}

func (p piece) append(b []byte) []byte {
	return codec.AppendString(binary.AppendVarint(b, p.number), p.changes)
}

func decodePiece(d *codec.Decoder) piece { return piece{d.Varint(), slices.Clone(d.Bytes())} }

func (m *Machine) unstage() { m.staged.Replace(nil) }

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
		m.unstage()
	}
	if c.More {
		markStaged.Hit()
		m.staged.Put(piece{c.Piece, entry.AppendFollowed(nil, c.List)})
		return nil
	}
	if c.Copied {
		m.keys.SetAuthor(nil) // nobody knows when these were written
	}
	for list := m.withStaged(c.List); len(list) > 0 && m.Revision() < m.until; {
		n := 1
		for n < len(list) && list[n].Mod == list[0].Mod {
			n++
		}
		if why := m.misfit(list[:n], c); why != "" {
			m.stopFollowing(why)
			return nil
		}
		m.followRevision(list[:n], c)
		list = list[n:]
	}
	if c.Copied && c.Head >= m.Revision() && c.Head <= m.until {
		m.keys.AdvanceTo(c.Head) // the last changes may be compacted away
		m.compactCopy(c.Compacted)
	}
	return nil
}

// withStaged takes the pieces that wait out of the state, and puts them before the last one.
func (m *Machine) withStaged(last []Followed) (list []Followed) {
	if m.staged.Len() == 0 {
		return last
	}
	for _, p := range m.staged.Rows() {
		list = entry.DecodeFollowed(codec.NewDecoder(p.changes), list)
	}
	m.unstage()
	return append(list, last...)
}

// misfit says why the changes of one revision can't be the next; empty: they can.
func (m *Machine) misfit(list []Followed, of *Changes) string {
	main := list[0].Mod
	sparse := of.Copied && main <= of.Compacted
	// A snapshot may have nothing of the revision up to which it is compacted.
	next := main == m.Revision()+1 || of.Copied && main > m.Revision() && main <= of.Compacted+1
	if !next {
		return fmt.Sprintf("after revision %d the source has sent revision %d", m.Revision(), main)
	}
	var changed map[string]*Followed // in this revision; looked up, never ranged
	if len(list) > 1 && slices.ContainsFunc(list, func(c Followed) bool { return c.Number != 0 }) {
		changed = map[string]*Followed{}
	}
	for i := range list {
		c := &list[i]
		bad := len(c.Key) == 0 || c.Number < 0 || c.Sub < 0 || max(c.Sub, int64(i)) >= store.SubsMost ||
			of.Copied && i > 0 && c.Sub <= list[i-1].Sub
		if bad || !sparse && !succeeds(c, m.before(c.Key, changed)) {
			return fmt.Sprintf("change %d of the source's revision %d does not go on from the "+
				"version of its key that the shadow has", i, main)
		}
		if changed != nil {
			changed[string(c.Key)] = c
		}
	}
	return ""
}

// before is the version that a change of a key replaces; Number 0: the key does not exist.
func (m *Machine) before(key []byte, changed map[string]*Followed) (old store.KeyValue) {
	if c := changed[string(key)]; c != nil {
		return c.KeyValue
	}
	if v := m.keys.Current(key); v != nil {
		return v.Fields()
	}
	return old
}

func succeeds(c *Followed, old store.KeyValue) bool {
	switch {
	case c.Number == 0:
		return old.Number != 0
	case old.Number == 0:
		return c.Number == 1 && c.Create == c.Mod
	}
	return c.Number == old.Number+1 && c.Create == old.Create
}

// followRevision makes a revision of changes that fit.
func (m *Machine) followRevision(list []Followed, of *Changes) {
	main := list[0].Mod
	m.keys.AdvanceTo(main - 1)
	if of.Copied {
		m.compactCopy(of.Compacted)
	}
	for i := range list {
		c := &list[i]
		sub := int64(i)
		if of.Copied {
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
		} else if of.Copied && main == of.Compacted {
			m.deleteUnknown(c.Key)
		}
	}
	m.keys.AdvanceTo(main)
	m.following.LastHash = ChangesHash(0, list)
	if of.Copied {
		m.compactCopy(of.Compacted)
	}
}

// compactCopy compacts as the snapshot is, once the state has come so far.
func (m *Machine) compactCopy(to int64) {
	if to > m.CompactRevision() && to <= m.Revision() {
		_, _ = m.compact(&pb.CompactionRequest{Revision: to}) // it refuses nothing else
	}
}

var markDeletionCopied = mark.Rare("a shadow copies a deletion whose key is compacted away")

// deleteUnknown enters a deletion at the compacted revision. What it has deleted can't be read any
// more, but a watch may begin there.
func (m *Machine) deleteUnknown(key []byte) {
	markDeletionCopied.Hit()
	m.keys.PutTombstone(key)
}
