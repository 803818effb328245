package statemachine

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// Builder builds a machine from the items of a Walk or a snapshot. It validates each item against
// the previous ones. The machine is private until Build returns it.
type Builder struct {
	m    *Machine
	keys *mvcc.Loader // nil until the header is added
	// stored is nil unless values may arrive in their stored form.
	stored *store.StoredIntake
}

// NewBuilder returns a builder that keeps all values inline.
func NewBuilder() *Builder { return NewBuilderWith(store.External{}) }

// NewBuilderWith returns a builder that stores external values as o configures.
func NewBuilderWith(o store.External) *Builder {
	b := &Builder{m: newMachine()}
	b.m.SetExternal(o)
	return b
}

// Add adds a copy of the next item. After an error the builder is unusable.
func (b *Builder) Add(item Item) error {
	if err := b.m.checkMemory(); err != nil {
		return err
	}
	switch {
	case item.kind == headItem:
		return b.addHead(item.head)
	case b.keys == nil:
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
	if b.keys == nil {
		return nil, errors.New("missing header")
	}
	b.m.Publish()
	return b.m, nil
}

func (b *Builder) addHead(h *stateHeader) error {
	if b.keys != nil {
		return errors.New("duplicate header")
	}
	if h.rev < 1 || h.compacted > h.rev || !h.gaps.Valid(h.rev) {
		return fmt.Errorf("invalid header: revision %d, compact revision %d, gaps %v",
			h.rev, h.compacted, h.gaps)
	}
	b.m.head = *h.head
	b.m.setFormat(h.format)
	b.keys = b.m.keys.Load(h.rev, h.compacted, h.gaps)
	return nil
}

// addBase adds a key's first version, which is older than the compact revision.
func (b *Builder) addBase(c store.Change) error {
	f, err := b.keys.AddBase(c)
	if err != nil {
		return err
	}
	b.m.attach(f.Lease, f.Key)
	return b.m.store.WriteOut()
}

// addEvent adds a change at or after the compact revision.
func (b *Builder) addEvent(c store.Change) error {
	f, old, err := b.keys.AddEvent(c)
	if err != nil {
		return err
	}
	if b.stored != nil {
		if err := b.stored.VerifyDeltas(c, old); err != nil {
			return err
		}
	}
	if old != nil {
		b.m.detach(old.Fields().Lease, old)
	}
	if f.Number != 0 {
		b.m.attach(f.Lease, f.Key)
	}
	return b.m.store.WriteOut()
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
