package serve

// Reservation is memory that is held or awaited. It belongs to one goroutine at a time, and can be
// moved by assignment. The zero value is empty.
type Reservation struct {
	budget *Budget
	state  *claimState // nil unless it was made under contention, or has stalled
	bytes  int64
	share  Share
	stage  stage
}

// Held reports whether r has its memory.
func (r *Reservation) Held() bool { return r.budget != nil && !r.Waits() }

// Waits reports whether r is queued.
func (r *Reservation) Waits() bool { return r.state != nil && !r.state.granted.Load() }

// Bytes returns how much r holds.
func (r *Reservation) Bytes() int64 {
	if r.Waits() {
		return 0
	}
	return r.bytes
}

// claimed returns the requested size of a held reservation, which may exceed its charge.
func (r *Reservation) claimed() int64 {
	if r.state == nil {
		return r.bytes
	}
	return r.bytes + r.state.excess
}

// Take moves the reservation out of r.
func (r *Reservation) Take() (taken Reservation) {
	taken, *r = *r, Reservation{}
	return taken
}

// Shrink reduces a held reservation to at most bytes.
func (r *Reservation) Shrink(bytes int64) {
	b, freed := r.budget, r.bytes-bytes
	switch {
	case freed <= 0:
	case r.state != nil:
		b.update(func() { r.free(freed) })
	default:
		r.free(freed)
		awaited := r.stage != resident && r.stage != input
		if b.waiting.Load() > 0 && (awaited || b.used.Load() <= b.wakeLevel.Load()) {
			b.update(func() {})
		}
	}
}

// Release returns the memory, or ends the wait for it. It leaves r empty.
func (r *Reservation) Release() {
	old := r.Take()
	b, cs := old.budget, old.state
	if cs == nil {
		old.Shrink(0)
		return
	}
	b.update(func() {
		b.unstall(cs)
		if cs.queueElem == nil {
			old.free(old.bytes)
			return
		}
		markMemoryWaitCanceled.Hit()
		b.dequeue(cs)
	})
}

// free uncharges bytes. It needs the lock if r.state is set.
func (r *Reservation) free(bytes int64) {
	b, cs := r.budget, r.state
	r.bytes -= bytes
	if cs != nil {
		b.excess.Add(-cs.excess)
		cs.excess = 0
		if cs.throttled {
			b.addThrottled(cs, -bytes)
		}
		if cs.inReserve || cs.stage == upload || cs.unread {
			cs.queue.held -= bytes
			b.deleteIfIdle(cs.queue)
		}
		if cs.connection != nil && cs.stage == upload && !cs.unread {
			b.addClientUploads(cs, -bytes)
		}
		if cs.inReserve {
			b.held[reserve][r.share].Add(-bytes)
			return
		}
		if cs.overtook != nil {
			cs.overtook.overtakenBytes -= bytes
		}
	}
	b.held[r.stage][r.share].Add(-bytes)
	b.used.Add(-bytes)
}

// park marks memory that may never be released, so that no claim waits for it.
func (r *Reservation) park() {
	if !r.Held() || r.stage == parked || r.state != nil && r.state.inReserve {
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
