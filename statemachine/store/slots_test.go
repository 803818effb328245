package store

import (
	"fmt"
	"math"
	"testing"
)

// What does not fit a brief is held as it is.
func TestSlots_KeepWhatTheyAreGiven(t *testing.T) {
	var o outsiders
	for _, h := range []held{
		{piece: Piece{1, 9, 0}, size: 5, chain: 3, main: 1 << 40},
		{piece: Piece{math.MaxUint32, math.MaxUint16, math.MaxUint32}, main: 1<<40 - 1<<31},
		{piece: Piece{1, 9, 0}, main: 1<<40 + 1<<31},
		{piece: Piece{1, 9, math.MaxUint32 + 1}, main: 1 << 40},
		{piece: Piece{1, math.MaxUint16 + 1, 0}, main: 1 << 40},
		{piece: Piece{1, 9, 0}, size: math.MaxUint16 + 1, main: 1 << 40},
		{piece: Piece{1, 9, 0}, main: 1 << 40, baseMain: 1<<40 + 1},
	} {
		slot := o.add(h)
		got := o.at(slot).Load()
		h.number = got.number
		if slot == 0 || fmt.Sprint(*got) != fmt.Sprint(h) || !o.holds(slot, got) {
			t.Errorf("slot %d has %v, want %v", slot, *got, h)
		}
	}
}

// A value that is only in a file needs no pointer, whatever its numbers are, unless it is a delta
// that a record cannot describe.
func TestSlots_Records(t *testing.T) {
	const most = math.MaxUint32
	var o outsiders
	slot := o.add(held{kv: []byte("new"), size: 3})
	for _, c := range []struct {
		held
		pointer bool
	}{
		{held{piece: Piece{1, 9, 0}, size: 5, chain: 3, main: 7}, false},
		{held{piece: Piece{most, most, math.MaxInt64}, size: most, chain: most, main: 1 << 62}, false},
		{held{piece: Piece{1, 9, 0}, main: 7, base: most, baseMain: 7 + most}, false},
		{held{piece: Piece{1, 9, 0}, main: 7, base: 1, baseMain: 8 + most}, true},
		{held{piece: Piece{1, 9, 0}, main: 7, baseMain: 8}, true},
		{held{kv: []byte("repaired"), size: 8}, true},
		{held{piece: Piece{2, 9, 0}, size: 8}, false},
	} {
		was := o.at(slot).Load()
		o.replace(slot, was, &c.held)
		got := o.at(slot).Load()
		if fmt.Sprint(*got) != fmt.Sprint(c.held) || o.holds(slot, was) || !o.holds(slot, got) {
			t.Errorf("the slot has %v, want %v", *got, c.held)
		}
		if pointer := o.at(slot).pointer() != nil; pointer != c.pointer {
			t.Errorf("%v has a pointer: %v", c.held, pointer)
		}
	}
	other := o.add(held{kv: []byte("other")})
	for _, freed := range []uint32{slot, other} {
		if o.release(freed); o.at(freed).Load() != nil {
			t.Errorf("slot %d is not free", freed)
		}
	}
	if o.recordPages != 0 || o.at(slot).page.records.Load() != nil {
		t.Error("an empty page keeps its records")
	}
}
