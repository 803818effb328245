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
