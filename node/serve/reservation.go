package serve

// Reservation is memory that is held or awaited. It belongs to one goroutine at a time, and can be
// moved by assignment. The zero value is empty.
type Reservation struct {
	budget *Budget
	slot   *slot // nil unless it was made under contention, or has stalled
	bytes  int64
	share  Share
	stage  stage
}

// Held reports whether r has its memory.
func (r *Reservation) Held() bool { return r.budget != nil && !r.Waits() }

// Waits reports whether r is queued.
func (r *Reservation) Waits() bool { return r.slot != nil && !r.slot.granted.Load() }

// Bytes returns how much r holds.
func (r *Reservation) Bytes() int64 {
	if r.Waits() {
		return 0
	}
	return r.bytes
}

// claimed returns what a held reservation stands for, which may exceed its charge.
func (r *Reservation) claimed() int64 {
	if r.slot == nil {
		return r.bytes
	}
	return r.bytes + r.slot.excess
}

// Take moves the reservation out of r.
func (r *Reservation) Take() (taken Reservation) {
	taken, *r = *r, Reservation{}
	return taken
}

// Shrink releases what a held reservation has beyond so many bytes.
func (r *Reservation) Shrink(bytes int64) {
	b, freed := r.budget, r.bytes-bytes
	switch {
	case freed <= 0:
	case r.slot != nil:
		b.update(func() { r.free(freed) })
	default:
		if r.free(freed); b.waiting.Load() > 0 {
			b.update(func() {})
		}
	}
}

// Release returns the memory, or ends the wait for it. It leaves r empty.
func (r *Reservation) Release() {
	was := r.Take()
	b, t := was.budget, was.slot
	if t == nil {
		was.Shrink(0)
		return
	}
	b.update(func() {
		if b.unstall(t); t.queued == nil {
			was.free(was.bytes)
			return
		}
		markMemoryLeft.Hit()
		b.dequeue(t)
	})
}

// free takes bytes off the books. It needs the lock if r has a slot.
func (r *Reservation) free(bytes int64) {
	b, t := r.budget, r.slot
	r.bytes -= bytes
	if t != nil {
		b.excess.Add(-t.excess)
		if t.excess = 0; t.inReserve || t.stage == upload {
			t.lane.held -= bytes
			b.tidy(t.lane)
		}
		if t.inReserve {
			b.held[reserve][r.share].Add(-bytes)
			return
		}
		if t.overtook != nil {
			t.overtook.overtaken -= bytes
		}
	}
	b.held[r.stage][r.share].Add(-bytes)
	b.used.Add(-bytes)
}

// park marks memory that cannot be evicted and may never be released, so that no claim waits for
// it.
func (r *Reservation) park() {
	if !r.Held() || r.stage == parked || r.slot != nil && r.slot.inReserve {
		return
	}
	b, bytes := r.budget, r.claimed()
	b.update(func() {
		b.used.Add(bytes)
		b.held[parked][r.share].Add(bytes)
		r.free(r.bytes)
		*r = Reservation{budget: b, bytes: bytes, share: r.share, stage: parked}
	})
}
