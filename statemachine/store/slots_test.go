package store

import (
	"fmt"
	"math"
	"testing"
)

// What does not fit a brief is held as it is.
func TestSlots_KeepWhatTheyAreGiven(t *testing.T) {
	var o externalValues
	for _, h := range []valueLocation{
		{extent: Extent{1, 9, 0}, size: 5, chain: 3, main: 1 << 40},
		{extent: Extent{math.MaxUint32, math.MaxUint16, math.MaxUint32}, main: 1<<40 - 1<<31},
		{extent: Extent{1, 9, 0}, main: 1<<40 + 1<<31},
		{extent: Extent{1, 9, math.MaxUint32 + 1}, main: 1 << 40},
		{extent: Extent{1, math.MaxUint16 + 1, 0}, main: 1 << 40},
		{extent: Extent{1, 9, 0}, size: math.MaxUint16 + 1, main: 1 << 40},
		{extent: Extent{1, 9, 0}, main: 1 << 40, baseMain: 1<<40 + 1},
	} {
		slot := o.add(h)
		got := o.slot(slot).Load()
		h.seq = got.seq
		if slot == 0 || fmt.Sprint(*got) != fmt.Sprint(h) || !o.isAt(slot, got) {
			t.Errorf("slot %d has %v, want %v", slot, *got, h)
		}
	}
}

// A value that is only in a file needs no pointer, whatever its numbers are, unless it is a delta
// that a record cannot describe.
func TestSlots_Records(t *testing.T) {
	const most = math.MaxUint32
	var o externalValues
	slot := o.add(valueLocation{kv: []byte("new"), size: 3})
	for _, c := range []struct {
		valueLocation
		pointer bool
	}{
		{valueLocation{extent: Extent{1, 9, 0}, size: 5, chain: 3, main: 7}, false},
		{valueLocation{extent: Extent{most, most, math.MaxInt64}, size: most, chain: most, main: 1 << 62}, false},
		{valueLocation{extent: Extent{1, 9, 0}, main: 7, baseSlot: most, baseMain: 7 + most}, false},
		{valueLocation{extent: Extent{1, 9, 0}, main: 7, baseSlot: 1, baseMain: 8 + most}, true},
		{valueLocation{extent: Extent{1, 9, 0}, main: 7, baseMain: 8}, true},
		{valueLocation{kv: []byte("repaired"), size: 8}, true},
		{valueLocation{extent: Extent{2, 9, 0}, size: 8}, false},
	} {
		was := o.slot(slot).Load()
		o.replace(slot, was, &c.valueLocation)
		got := o.slot(slot).Load()
		if fmt.Sprint(*got) != fmt.Sprint(c.valueLocation) || o.isAt(slot, was) || !o.isAt(slot, got) {
			t.Errorf("the slot has %v, want %v", *got, c.valueLocation)
		}
		if pointer := o.slot(slot).pointer() != nil; pointer != c.pointer {
			t.Errorf("%v has a pointer: %v", c.valueLocation, pointer)
		}
	}
	other := o.add(valueLocation{kv: []byte("other")})
	for _, freed := range []uint32{slot, other} {
		if o.release(freed); o.slot(freed).Load() != nil {
			t.Errorf("slot %d is not free", freed)
		}
	}
	if o.recordPages != 0 || o.slot(slot).page.records.Load() != nil {
		t.Error("an empty page keeps its records")
	}
}
