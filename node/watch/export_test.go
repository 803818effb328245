package watch

// SearchesInVain is how many searches by keys the stream gave up.
func (s *Stream) SearchesInVain() int { return s.abandonedSeeks }

// Scratch is for how many events the stream holds scratch memory.
func (s *Stream) Scratch() int { return max(cap(s.batch.events), cap(s.batch.ends)) }

// HideTopics makes a visit to any topic but the first panic, until restore is called.
func (s *Stream) HideTopics() (restore func()) {
	all := s.topics
	s.topics = make([]*topic, len(all))
	s.topics[0] = all[0]
	return func() { s.topics = all }
}
