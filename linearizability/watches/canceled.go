package watches

import "github.com/detcd/detcd/linearizability"

// checkCancelOrder checks that a stream responds to create and cancel requests in order: a created
// response follows the responses to all earlier cancels. parseWatch checks that a canceled watch
// stays silent.
func checkCancelOrder(t *linearizability.Truth, watches []*Record) *linearizability.Violation {
	for _, stream := range groupByStream(t, watches) {
		for _, canceled := range stream {
			if canceled.CancelCall == 0 {
				continue
			}
			endedAt := uint64(linearizability.Never)
			if n := len(canceled.Told); n > 0 && freesID(canceled.Told[n-1]) {
				endedAt = canceled.Told[n-1].Stamp
			} else if canceled.cancelResponse != nil {
				endedAt = canceled.cancelResponse.Stamp
			}
			for _, w := range stream {
				if w.Call > canceled.CancelCall && len(w.Told) > 0 && w.Told[0].Stamp < endedAt {
					return canceled.violation("a cancel is answered", "its cancel request at %s had no response by %s, when the later request for watch %d had one",
						linearizability.Clock(canceled.CancelCall), linearizability.Clock(w.Told[0].Stamp), w.index)
				}
			}
		}
	}
	return nil
}

// freesID reports whether a response frees its watch id. A compaction response does not.
func freesID(t Told) bool { return t.Response.GetCanceled() && t.Response.GetCompactRevision() == 0 }

// Compacted reports whether a compaction has canceled the watch.
func (re *Record) Compacted() bool {
	return len(re.Told) > 0 && re.Told[len(re.Told)-1].Response.GetCompactRevision() > 0
}

// Release records the only response that may follow a compaction response: the one to the client's
// cancel request. It returns false for any other response.
func (re *Record) Release(t Told) bool {
	if !re.Compacted() || re.CancelCall == 0 || re.cancelResponse != nil || !freesID(t) {
		return false
	}
	re.cancelResponse = &t
	return true
}
