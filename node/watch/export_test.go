package watch

// SearchesInVain is how many searches by keys the stream gave up.
func (s *Stream) SearchesInVain() int { return s.abandonedSeeks }

// Scratch is for how many events the stream holds scratch memory.
func (s *Stream) Scratch() int { return max(cap(s.batch.events), cap(s.batch.ends)) }
