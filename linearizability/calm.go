package linearizability

// Calm is a time in which nothing goes wrong: no fault, and one leader that everybody knows. What is asked then, or owed, comes in bounded time.
// Times are true ones, in nanoseconds.
type Calm struct {
	From, To int64
	// Within is the longest that anything may take.
	Within int64
	// Stalled is until when a member was held up within that time, for a moment that excuses nothing
	// but itself; 0: none was.
	Stalled int64
}

// Due says by when something has to have come that is owed since a time. It can't be said where the calm ends too early.
func (c Calm) Due(since int64) (deadline int64, ok bool) {
	if deadline = max(since, c.From) + c.Within; since <= c.Stalled {
		deadline = max(deadline, c.Stalled+c.Within)
	}
	return deadline, c.From < c.To && deadline <= c.To
}
