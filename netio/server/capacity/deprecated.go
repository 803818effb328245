package capacity

// Take reports whether a response of this size fits into memory twice.
//
// Deprecated: Use Fits, and a serve.Budget for responses in flight.
func (m *Memory) Take(bytes int64) bool { return m.Fits(2 * bytes) }

// Return does nothing.
//
// Deprecated: Take keeps no account.
func (m *Memory) Return(bytes int64) {}
