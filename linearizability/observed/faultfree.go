package observed

// FaultFreePeriod is a fault-free period with one leader that all members know. In it, requests and
// pending work complete in bounded time. Times are true times, in nanoseconds.
type FaultFreePeriod struct {
	From, To int64
	// MaxLatency is the latency bound.
	MaxLatency int64
	// StallEnd is when a member's brief stall in the period ended, or 0. It extends only the
	// deadlines of work begun by then.
	StallEnd int64
}

// Deadline returns the deadline for work that is pending since a time. ok is false if the period
// ends before the deadline.
func (c FaultFreePeriod) Deadline(since int64) (deadline int64, ok bool) {
	if deadline = max(since, c.From) + c.MaxLatency; since <= c.StallEnd {
		deadline = max(deadline, c.StallEnd+c.MaxLatency)
	}
	return deadline, c.From < c.To && deadline <= c.To
}
