//go:build detcd_interleave

// Package atomic mirrors sync/atomic, with a scheduling point before each operation: see package
// interleave.
package atomic

import (
	"sync/atomic"

	"github.com/detcd/detcd/internal/interleave"
)

// Bool is atomic.Bool.
type Bool struct{ v atomic.Bool }

func (b *Bool) Load() bool       { interleave.Point(); return b.v.Load() }
func (b *Bool) Store(v bool)     { interleave.Point(); b.v.Store(v) }
func (b *Bool) Swap(v bool) bool { interleave.Point(); return b.v.Swap(v) }
func (b *Bool) CompareAndSwap(old, new bool) bool {
	interleave.Point()
	return b.v.CompareAndSwap(old, new)
}

// Int64 is atomic.Int64.
type Int64 struct{ v atomic.Int64 }

func (i *Int64) Load() int64        { interleave.Point(); return i.v.Load() }
func (i *Int64) Store(v int64)      { interleave.Point(); i.v.Store(v) }
func (i *Int64) Add(d int64) int64  { interleave.Point(); return i.v.Add(d) }
func (i *Int64) Swap(v int64) int64 { interleave.Point(); return i.v.Swap(v) }
func (i *Int64) CompareAndSwap(old, new int64) bool {
	interleave.Point()
	return i.v.CompareAndSwap(old, new)
}

// Uint32 is atomic.Uint32.
type Uint32 struct{ v atomic.Uint32 }

func (u *Uint32) Load() uint32         { interleave.Point(); return u.v.Load() }
func (u *Uint32) Store(v uint32)       { interleave.Point(); u.v.Store(v) }
func (u *Uint32) Add(d uint32) uint32  { interleave.Point(); return u.v.Add(d) }
func (u *Uint32) Swap(v uint32) uint32 { interleave.Point(); return u.v.Swap(v) }
func (u *Uint32) CompareAndSwap(old, new uint32) bool {
	interleave.Point()
	return u.v.CompareAndSwap(old, new)
}

// Pointer is atomic.Pointer.
type Pointer[T any] struct{ v atomic.Pointer[T] }

func (p *Pointer[T]) Load() *T     { interleave.Point(); return p.v.Load() }
func (p *Pointer[T]) Store(v *T)   { interleave.Point(); p.v.Store(v) }
func (p *Pointer[T]) Swap(v *T) *T { interleave.Point(); return p.v.Swap(v) }
func (p *Pointer[T]) CompareAndSwap(old, new *T) bool {
	interleave.Point()
	return p.v.CompareAndSwap(old, new)
}
