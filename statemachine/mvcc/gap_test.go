package mvcc

import "testing"

func TestGaps_Rewind(t *testing.T) {
	gaps := Gaps{{Last: 5, Next: 100}, {Last: 102, Next: 200}}
	for n, want := range []int64{201, 200, 102, 101, 100, 5, 4} {
		if got := gaps.Rewind(201, int64(n)); got != want {
			t.Errorf("%d writes before revision 201 is %d, want %d", n, got, want)
		}
	}
}
