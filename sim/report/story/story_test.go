package story

import "testing"

func TestPlainNames_TellTheEntryOfASnapshot(t *testing.T) {
	if got := decodeSnapshotNames("creates snap-000000000000001d-0000000000000002.snap.tmp"); got != "creates snapshot-of-entry-29-term-2.snap.tmp" {
		t.Errorf("got %q", got)
	}
}
