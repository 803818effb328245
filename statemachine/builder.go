package statemachine

import (
	"bytes"
	"errors"
	"fmt"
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
		return fmt.Errorf("an item of kind %q comes before the head", item.kind)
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
		return nil, errors.New("there is no head")
	}
	b.m.Publish()
	return b.m, nil
}

func (b *Builder) addHead(h *head) error {
	if b.begun {
		return errors.New("there is a second head")
	}
	if h.rev < 1 || h.compacted > h.rev {
		return fmt.Errorf("the head's revision is %d, compacted up to %d", h.rev, h.compacted)
	}
	b.begun = true
	b.m.head = *h
	b.m.raise(h.format)
	b.m.pass.done = h.compacted
	return nil
}

// addBase enters a version from before the compacted revision: the only one of its key so far.
func (b *Builder) addBase(c change) error {
	f, err := checkKeyValue(c.kv)
	if err != nil {
		return err
	}
	m := b.m
	if f.number == 0 || f.mod >= m.compacted || b.last != (Revision{}) || bytes.Compare(f.key, b.lastKey) <= 0 {
		return fmt.Errorf("version %d.%d of the base is out of order", f.mod, c.sub)
	}
	chain := m.store.newChain()
	p, v := m.keep(chain, &f, c)
	v.setChain(chain)
	m.store.push(p, v, m.compacted)
	b.lastKey = v.key()
	m.live.Append(b.lastKey, chain)
	m.bytes += v.bytes() + keyOverhead
	m.content += v.hash()
	m.attach(f.leased, f.key)
	return m.writeOut()
}

// keep stores a change that will be the newest of a chain.
func (m *Machine) keep(chain uint32, f *keyValueFields, c change) (p place, v *version) {
	waits := m.store.awaitsBase(chain)
	if c.outline == nil {
		p, v = m.store.enter(chain, c.sub, c.signature, f, c.kv, waits != nil)
	} else {
		c.held.chain, c.held.main = chain, f.mod
		m.store.values.lastNamed = max(m.store.values.lastNamed, c.held.piece.File)
		p, v = m.store.enterOutline(m.store.formOf(chain, c.sub, c.signature), f, *c.outline, *c.held)
	}
	if waits != nil {
		waits.base = v.outline().slot // nobody reads it yet
	}
	return p, v
}

// addEvent enters a change from the compacted revision on.
func (b *Builder) addEvent(c change) error {
	f, err := checkKeyValue(c.kv)
	if err != nil {
		return err
	}
	m, deletion := b.m, f.number == 0
	at := Revision{Main: f.mod, Sub: int64(c.sub)}
	if f.mod < m.compacted || f.mod > m.rev || at.Compare(b.last) <= 0 {
		return fmt.Errorf("change %d.%d is out of order", f.mod, c.sub)
	}
	b.last = at
	chain, exists := m.live.Get(f.key)
	was := exists
	switch {
	case exists:
		old := m.store.newest(chain)
		m.content -= old.hash()
		m.detach(old.fields().leased, f.key)
	case !deletion:
		if chain, was = m.dead.Delete(f.key); !was {
			chain = m.store.newChain()
		}
	case f.mod == m.compacted:
		// What it deleted can't be read any more; the deletion itself can still be watched.
		chain = m.store.newChain()
	default:
		return fmt.Errorf("change %d.%d deletes a key that is not there", f.mod, c.sub)
	}
	if !was {
		m.bytes += keyOverhead
	}
	p, v := m.keep(chain, &f, c)
	m.link(chain, p, v)
	switch {
	case deletion && exists:
		m.bury(f.key, chain)
	case deletion:
		m.dead.Insert(f.key, chain)
	default:
		if !exists {
			m.live.Insert(f.key, chain)
		}
		m.content += v.hash()
		m.attach(f.leased, f.key)
	}
	return m.writeOut()
}

func (b *Builder) addRow(item Item) error {
	for _, t := range b.m.tables.all() {
		if t.kind() != 0 && t.kind() == item.kind {
			if !t.load(&decoder{b: item.row[1:]}) {
				return fmt.Errorf("a row of kind %q can't be read, or is out of order", item.kind)
			}
			return nil
		}
	}
	return fmt.Errorf("there are no items of kind %q", item.kind)
}
