package statemachine

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/detcd/detcd/statemachine/internal/codec"
	"github.com/detcd/detcd/statemachine/store"
)

// Builder makes a machine of the items of a walk: of a view's, or of what was read from a snapshot. It checks that each item fits to those before
// it. Nobody sees the machine before Build returns it.
type Builder struct {
	m       *Machine
	begun   bool     // the head is there
	lastKey []byte   // of the base
	last    Revision // of the changes
}

// NewBuilder begins a machine, with all values inside.
func NewBuilder() *Builder { return NewBuilderWith(Outside{}) }

// NewBuilderWith begins a machine that may have values outside.
func NewBuilderWith(o Outside) *Builder {
	b := &Builder{m: newMachine()}
	b.m.KeepOutside(o)
	return b
}

// Add enters the next item. It copies what it keeps. An error says why the item does not fit; the machine can't be built then.
func (b *Builder) Add(item Item) error {
	if err := b.m.fits(); err != nil {
		return err
	}
	switch {
	case item.kind == headItem:
		return b.addHead(item.head)
	case !b.begun:
		return fmt.Errorf("an item of type %q precedes the header", item.kind)
	case item.kind == baseItem:
		return b.addBase(item.change)
	case item.kind == eventItem:
		return b.addEvent(item.change)
	}
	return b.addRow(item)
}

// Build returns the machine, with a view published.
func (b *Builder) Build() (*Machine, error) {
	if !b.begun {
		return nil, errors.New("missing header")
	}
	b.m.Publish()
	return b.m, nil
}

func (b *Builder) addHead(h *head) error {
	if b.begun {
		return errors.New("duplicate header")
	}
	if h.rev < 1 || h.compacted > h.rev {
		return fmt.Errorf("invalid header: revision %d, compact revision %d", h.rev, h.compacted)
	}
	b.begun = true
	b.m.head = *h
	b.m.raise(h.format)
	b.m.pass.done = h.compacted
	return nil
}

// addBase enters a version from before the compacted revision: the only one of its key so far.
func (b *Builder) addBase(c store.Change) error {
	f, err := store.CheckKeyValue(c.KV)
	if err != nil {
		return err
	}
	m := b.m
	if f.Number == 0 || f.Mod >= m.compacted || b.last != (Revision{}) || bytes.Compare(f.Key, b.lastKey) <= 0 {
		return fmt.Errorf("version %d.%d of the base is out of order", f.Mod, c.Sub)
	}
	chain := m.store.NewChain()
	v := m.store.AddBase(chain, &f, c, m.compacted)
	b.lastKey = v.Key()
	m.live.Append(b.lastKey, chain)
	m.bytes += versionBytes(v) + keyOverhead
	m.content += v.Hash()
	m.attach(f.Lease, f.Key)
	return m.store.WriteOut()
}

// addEvent enters a change from the compacted revision on.
func (b *Builder) addEvent(c store.Change) error {
	f, err := store.CheckKeyValue(c.KV)
	if err != nil {
		return err
	}
	m, deletion := b.m, f.Number == 0
	at := Revision{Main: f.Mod, Sub: int64(c.Sub)}
	if f.Mod < m.compacted || f.Mod > m.rev || at.Compare(b.last) <= 0 {
		return fmt.Errorf("change %d.%d is out of order", f.Mod, c.Sub)
	}
	b.last = at
	chain, exists := m.live.Get(f.Key)
	was := exists
	switch {
	case exists:
		old := m.store.Newest(chain)
		m.content -= old.Hash()
		m.detach(old.Fields().Lease, old)
	case !deletion:
		if chain, was = m.dead.Delete(f.Key); !was {
			chain = m.store.NewChain()
		}
	case f.Mod == m.compacted:
		// What it deleted can't be read any more; the deletion itself can still be watched.
		chain = m.store.NewChain()
	default:
		return fmt.Errorf("change %d.%d deletes a key that does not exist", f.Mod, c.Sub)
	}
	if !was {
		m.bytes += keyOverhead
	}
	v := m.store.AddEvent(chain, &f, c, m.compacted)
	m.bytes += versionBytes(v)
	switch {
	case deletion && exists:
		m.bury(f.Key, chain)
	case deletion:
		m.dead.Insert(f.Key, chain)
	default:
		if !exists {
			m.live.Insert(f.Key, chain)
		}
		m.content += v.Hash()
		m.attach(f.Lease, f.Key)
	}
	return m.store.WriteOut()
}

func (b *Builder) addRow(item Item) error {
	for _, t := range b.m.tables.all() {
		if t.Kind() != 0 && t.Kind() == item.kind {
			if !t.Load(codec.NewDecoder(item.row[1:])) {
				return fmt.Errorf("a row of type %q is malformed or out of order", item.kind)
			}
			return nil
		}
	}
	return fmt.Errorf("unknown item type %q", item.kind)
}
