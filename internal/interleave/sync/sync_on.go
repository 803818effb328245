//go:build detcd_interleave

// Package sync mirrors the standard package, with a scheduling point before each lock acquisition:
// see package interleave.
package sync

import (
	"sync"

	"github.com/detcd/detcd/internal/interleave"
)

// Cond and WaitGroup are the standard types. Cond.Wait reacquires its lock, which is a scheduling
// point.
type (
	Cond      = sync.Cond
	WaitGroup = sync.WaitGroup
)

// Mutex is sync.Mutex. A goroutine that waits for it is not runnable.
type Mutex struct{ mu sync.Mutex }

func (m *Mutex) Lock() { acquire(m.mu.TryLock, m.mu.Unlock, m.mu.Lock) }

func (m *Mutex) Unlock() { m.mu.Unlock() }

// RWMutex is sync.RWMutex.
type RWMutex struct{ mu sync.RWMutex }

func (m *RWMutex) Lock()    { acquire(m.mu.TryLock, m.mu.Unlock, m.mu.Lock) }
func (m *RWMutex) Unlock()  { m.mu.Unlock() }
func (m *RWMutex) RLock()   { acquire(m.mu.TryRLock, m.mu.RUnlock, m.mu.RLock) }
func (m *RWMutex) RUnlock() { m.mu.RUnlock() }

// acquire takes a lock once it is free and this goroutine is scheduled. Outside an exploration it
// calls lock.
func acquire(try func() bool, unlock, lock func()) {
	isFree := func() bool {
		if !try() {
			return false
		}
		unlock()
		return true
	}
	for {
		if !interleave.Await(isFree) {
			lock()
			return
		}
		if try() {
			return
		}
	}
}

// Once is sync.Once.
type Once struct {
	mu   Mutex
	done bool
}

func (o *Once) Do(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.done {
		defer func() { o.done = true }()
		f()
	}
}

// Pool is a LIFO sync.Pool. Immediate reuse exposes use after Put, and keeps schedules independent
// of the GC.
type Pool struct {
	New func() any

	mu   sync.Mutex
	free []any
}

func (p *Pool) Get() any {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.free) - 1; last >= 0 {
		x := p.free[last]
		p.free = p.free[:last]
		return x
	}
	if p.New != nil {
		return p.New()
	}
	return nil
}

func (p *Pool) Put(x any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free = append(p.free, x)
}
