package watches_test

import (
	"testing"

	. "github.com/detcd/detcd/linearizability"
	. "github.com/detcd/detcd/linearizability/logtest"
	. "github.com/detcd/detcd/linearizability/watches"
)

func TestWatchesTellSoonInCalmTimes(t *testing.T) {
	const late = "prompt"
	log := watchLog()
	by := eventsOf(t, log)
	// It is calm from 6.4 s to 12 s, and nothing may take more than half a second. Stamps are hundredths of a second.
	calm := Calm{From: 64 * Tenth, To: 120 * Tenth, Within: 5 * Tenth}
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
		{"created late", func(w *Record) { w.Asked = at(650)[0]; w.Told[0].Time = at(701)[0] }, late},
		{"not created", func(w *Record) { w.Told = nil }, late},
		{"its stream broke", func(w *Record) { w.Stream.Left = at(660)[0]; w.Told = nil }, ""},

		{"an event is late", func(w *Record) { w.Told[4].Time = at(951)[0] }, late},
		{"an event is in time", func(w *Record) { w.Told[4].Time = at(950)[0] }, ""},
		{"an event never comes", func(w *Record) { w.Told = w.Told[:5] }, late},
		{"what happened before is late", func(w *Record) { w.Told[1].Time = at(702)[0] }, late},
		{"an event is late, but the calm is over", func(w *Record) { w.Stream.Left = at(920)[0]; w.Told[4].Time = at(999)[0] }, ""},

		{"its end comes", func(w *Record) {
			w.CancelCall, w.CancelAsked, w.Told = 660, at(660)[0], append(w.Told[:3], canceled(670, 4, 0))
		}, ""},
		{"its end comes late", func(w *Record) {
			w.CancelCall, w.CancelAsked, w.Told = 660, at(660)[0], append(w.Told[:3], canceled(711, 4, 0))
		}, late},

		{"notified by events", func(w *Record) { w.Request.ProgressNotify, w.Stream.Due = true, at(660, 710) }, ""},
		{"not notified", func(w *Record) { w.Request.ProgressNotify, w.Stream.Due = true, at(710, 800) }, late},
		{"notified", func(w *Record) {
			w.Request.ProgressNotify, w.Stream.Due = true, at(710, 800)
			w.Told = append(w.Told[:4:4], append([]Told{tell(805, 5)}, w.Told[4:]...)...)
		}, ""},
		{"nobody asked to be notified", func(w *Record) { w.Stream.Due = at(710, 800) }, ""},

		{"progress is told", func(w *Record) {
			w.Stream.ProgressAsked = at(1050)
			w.Told = append(w.Told, withID(tell(1060, 7), -1))
		}, ""},
		{"two requests for progress have one answer", func(w *Record) {
			w.Stream.ProgressAsked = at(1050, 1051)
			w.Told = append(w.Told, withID(tell(1060, 7), -1))
		}, late},
		{"progress is not told", func(w *Record) { w.Stream.ProgressAsked = at(1050) }, late},
		{"progress of the past is told", func(w *Record) {
			w.Stream.ProgressAsked = at(850)
			w.Told = append(w.Told[:4:4], append([]Told{withID(tell(860, 4), -1)}, w.Told[4:]...)...)
		}, late},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := rightWatch(by)
			w.Stream, w.Asked = &Stream{}, at(650)[0]
			c.change(w)
			Verdict(t, CheckPrompt(NewTruth(log, Each), []*Record{w}, calm), c.want)
		})
	}
}
