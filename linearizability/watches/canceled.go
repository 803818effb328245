package watches

import (
	"github.com/detcd/detcd/linearizability/observed"
)

// checkCancelOrder checks that a stream responds to create and cancel requests in order: a created
// response follows the responses to all earlier cancels. parseWatch checks that a canceled watch
// stays silent.
func checkCancelOrder(
	t *observed.CommittedLog, watches []*Record,
) *observed.Violation {
	for _, stream := range groupByStream(t, watches) {
		for _, canceled := range stream {
			if canceled.CancelCall == 0 {
				continue
			}
			endedAt := uint64(observed.Never)
			if n := len(canceled.Responses); n > 0 && freesID(canceled.Responses[n-1]) {
				endedAt = canceled.Responses[n-1].Stamp
			} else if canceled.cancelResponse != nil {
				endedAt = canceled.cancelResponse.Stamp
			}
			for _, w := range stream {
				if w.Call > canceled.CancelCall && len(w.Responses) > 0 &&
					w.Responses[0].Stamp < endedAt {
					return canceled.violation("a cancel is answered", "its cancel request at %s had no response by %s, when the later request for watch %d had one",
						observed.FormatTime(canceled.CancelCall), observed.FormatTime(w.Responses[0].Stamp), w.index)
				}
			}
		}
	}
	return nil
}

// freesID reports whether a response frees its watch id. A compaction response does not.
func freesID(t Received) bool {
	return t.Response.GetCanceled() && t.Response.GetCompactRevision() == 0
}

// Compacted reports whether a compaction has canceled the watch.
func (re *Record) Compacted() bool {
	return len(re.Responses) > 0 &&
		re.Responses[len(re.Responses)-1].Response.GetCompactRevision() > 0
}

// RecordCancelResponse records the only response that may follow a compaction response: the one to
// the client's cancel request. It returns false for any other response.
func (re *Record) RecordCancelResponse(t Received) bool {
	if !re.Compacted() || re.CancelCall == 0 || re.cancelResponse != nil || !freesID(t) {
		return false
	}
	re.cancelResponse = &t
	return true
}
