package watches_test

import (
	"testing"

	. "github.com/detcd/detcd/linearizability/logtest"
	. "github.com/detcd/detcd/linearizability/observed"
	. "github.com/detcd/detcd/linearizability/watches"
)

func TestWatchesTellSoonInFaultFreeTimes(t *testing.T) {
	const late = "prompt"
	log := watchLog()
	by := eventsOf(t, log)
	// It is fault-free from 6.4 s to 12 s, and nothing may take more than half a second. Stamps are
	// hundredths of a second.
	faultFree := FaultFreePeriod{From: 64 * Tenth, To: 120 * Tenth, MaxLatency: 5 * Tenth}
	at := func(stamps ...int64) (times []int64) {
		for _, s := range stamps {
			times = append(times, s*Second/100)
		}
		return times
	}
	for _, c := range []struct {
		name   string
		change func(w *Record)
		want   string
	}{
		{"nothing", func(*Record) {}, ""},
		{"created late", func(w *Record) { w.SentAt = at(650)[0]; w.Responses[0].Time = at(701)[0] }, late},
		{"not created", func(w *Record) { w.Responses = nil }, late},
		{"its stream broke", func(w *Record) { w.Stream.ClosedAt = at(660)[0]; w.Responses = nil }, ""},

		{"an event is late", func(w *Record) { w.Responses[4].Time = at(951)[0] }, late},
		{"an event is in time", func(w *Record) { w.Responses[4].Time = at(950)[0] }, ""},
		{"an event never comes", func(w *Record) { w.Responses = w.Responses[:5] }, late},
		{"what happened before is late", func(w *Record) { w.Responses[1].Time = at(702)[0] }, late},
		{"an event is late, but the fault-free period is over", func(w *Record) { w.Stream.ClosedAt = at(920)[0]; w.Responses[4].Time = at(999)[0] }, ""},

		{"its end comes", func(w *Record) {
			w.CancelCall, w.CancelSentAt, w.Responses = 660, at(660)[0], append(w.Responses[:3], canceled(670, 4, 0))
		}, ""},
		{"its end comes late", func(w *Record) {
			w.CancelCall, w.CancelSentAt, w.Responses = 660, at(660)[0], append(w.Responses[:3], canceled(711, 4, 0))
		}, late},

		{"notified by events", func(w *Record) { w.Request.ProgressNotify, w.Stream.NotifyDue = true, at(660, 710) }, ""},
		{"not notified", func(w *Record) { w.Request.ProgressNotify, w.Stream.NotifyDue = true, at(710, 800) }, late},
		{"notified", func(w *Record) {
			w.Request.ProgressNotify, w.Stream.NotifyDue = true, at(710, 800)
			w.Responses = append(w.Responses[:4:4],
				append([]Received{tell(805, 5)}, w.Responses[4:]...)...)
		}, ""},
		{"nobody asked to be notified", func(w *Record) { w.Stream.NotifyDue = at(710, 800) }, ""},

		{"progress is told", func(w *Record) {
			w.Stream.ProgressRequests = at(1050)
			w.Responses = append(w.Responses, withID(tell(1060, 7), -1))
		}, ""},
		{"two requests for progress have one answer", func(w *Record) {
			w.Stream.ProgressRequests = at(1050, 1051)
			w.Responses = append(w.Responses, withID(tell(1060, 7), -1))
		}, late},
		{"progress is not told", func(w *Record) { w.Stream.ProgressRequests = at(1050) }, late},
		{"progress of the past is told", func(w *Record) {
			w.Stream.ProgressRequests = at(850)
			w.Responses = append(w.Responses[:4:4], append([]Received{withID(tell(860, 4), -1)}, w.Responses[4:]...)...)
		}, late},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := rightWatch(by)
			w.Stream, w.SentAt = &Stream{}, at(650)[0]
			c.change(w)
			WantViolation(t, CheckLatency(NewCommittedLog(log, ApplyTime), []*Record{w}, faultFree),
				c.want)
		})
	}
}
