package linearizability

// Calm is a fault-free period with one leader that all members know. In it, requests and pending
// work complete in bounded time. Times are true times, in nanoseconds.
type Calm struct {
	From, To int64
	// Within is the latency bound.
	Within int64
	// Stalled is when a member's brief stall in the period ended, or 0. It extends only the
	// deadlines of work begun by then.
	Stalled int64
}

// Due returns the deadline for work that is pending since a time. ok is false if the period ends
// before the deadline.
func (c Calm) Due(since int64) (deadline int64, ok bool) {
	if deadline = max(since, c.From) + c.Within; since <= c.Stalled {
		deadline = max(deadline, c.Stalled+c.Within)
	}
	return deadline, c.From < c.To && deadline <= c.To
}
