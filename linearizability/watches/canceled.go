package watches

import "github.com/detcd/detcd/linearizability"

// checkCancelOrder holds the promise that a stream answers what ends a watch, and what begins one, in the order in which it was asked. So a client that is
// told of a watch has been told before that all watches have ended that it had asked to cancel earlier. That a watch is silent from then on is held by
// parseWatch.
func checkCancelOrder(t *linearizability.Truth, watches []*Record) *linearizability.Violation {
	for _, stream := range groupByStream(t, watches) {
		for _, old := range stream {
			if old.CancelCall == 0 {
				continue
			}
			endedAt := uint64(linearizability.Never)
			if n := len(old.Told); n > 0 && freesID(old.Told[n-1]) {
				endedAt = old.Told[n-1].Stamp
			} else if old.cancelResponse != nil {
				endedAt = old.cancelResponse.Stamp
			}
			for _, w := range stream {
				if w.Call > old.CancelCall && len(w.Told) > 0 && w.Told[0].Stamp < endedAt {
					return old.violation("a cancel is answered", "its end was asked for at %s, and had not come at %s, with the answer to the later request for watch %d",
						linearizability.Clock(old.CancelCall), linearizability.Clock(w.Told[0].Stamp), w.index)
				}
			}
		}
	}
	return nil
}

// freesID says whether a response frees its watch's id. One that reports a compaction does not.
func freesID(t Told) bool { return t.Response.GetCanceled() && t.Response.GetCompactRevision() == 0 }

// Compacted says whether a compaction has ended the watch.
func (w *Record) Compacted() bool {
	return len(w.Told) > 0 && w.Told[len(w.Told)-1].Response.GetCompactRevision() > 0
}

// Release records the one response that may follow the end of a watch: the answer to its client's
// cancel request, after a compaction. It returns false for any other response.
func (w *Record) Release(t Told) bool {
	if !w.Compacted() || w.CancelCall == 0 || w.cancelResponse != nil || !freesID(t) {
		return false
	}
	w.cancelResponse = &t
	return true
}
