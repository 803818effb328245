package statemachine

import "testing"

// Of the batches of a run, some may have been lost, and later ones applied.
func TestSequences_Beyond(t *testing.T) {
	s := dedupWindow{}
	for _, n := range []uint64{1, 2, 8, 9} {
		s.admit(3, n)
	}
	for _, c := range []struct {
		incarnation, sequence uint64
		want                  bool
	}{
		{3, 0, true}, {3, 2, true}, {3, 7, true}, {3, 8, true}, {3, 9, false}, {3, 10, false}, {2, 9, true}, {4, 0, false},
	} {
		if got := s.seenBeyond(c.incarnation, c.sequence); got != c.want {
			t.Errorf("beyond batch %d of run %d: %v", c.sequence, c.incarnation, got)
		}
	}
}
