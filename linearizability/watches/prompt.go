package watches

import (
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability"
)

// CheckPrompt holds watches to what they owe in a calm time, within its bound:
//
//   - A watch is created, and ends, soon after it is asked to.
//   - It tells of an event soon after that happened, or soon after it was created.
//   - One that wants notifications of its progress is told something between any two times at which these come due, or soon after the second.
//   - Each request for progress has an answer of its own, with a revision that is not older than the
//     request. (That is so where no watch of the stream begins in the future. etcd does not answer then.)
//
// Watches must be right otherwise: see Check.
func CheckPrompt(t *linearizability.Truth, watches []*Record, calm linearizability.Calm) *linearizability.Violation {
	for _, stream := range streamsOf(t, watches) {
		on, calm := stream[0].Stream, calm
		if on == nil {
			continue
		}
		if on.Left != 0 {
			calm.To = min(calm.To, on.Left)
		}
		if _, known := calm.Due(0); !known {
			continue
		}
		if v := stream.prompt(t, calm); v != nil {
			return v
		}
	}
	return nil
}

func (s streamed) prompt(t *linearizability.Truth, calm linearizability.Calm) *linearizability.Violation {
	for _, old := range s {
		w, v := readWatch(t, old.name, old.Record)
		if v != nil {
			return v
		}
		for _, promise := range []func(linearizability.Calm) *linearizability.Violation{w.beginsAndEnds, w.tellsSoon, w.notifies} {
			if v := promise(calm); v != nil {
				return v
			}
		}
	}
	answers := s.progressAnswers()
	for _, asked := range s[0].Stream.ProgressAsked {
		by, known := calm.Due(asked)
		if !known || asked < calm.From || !s.owesProgress(t, calm, asked, by) {
			continue
		}
		i := slices.IndexFunc(answers, func(a Told) bool {
			return a.Time > asked && a.Time <= by && a.Response.GetHeader().GetRevision() >= t.RevisionBy(asked)
		})
		if i < 0 {
			return s[0].broken("prompt", "its stream was asked for progress at %s, and did not answer by %s with revision %d or a later one",
				linearizability.Clock(asked), linearizability.Clock(by), t.RevisionBy(asked))
		}
		answers = answers[i+1:]
	}
	return nil
}

const never = int64(1<<63 - 1)

// endedAt is when the client was told that the watch had ended.
func (w *Record) endedAt() int64 {
	if n := len(w.Told); n > 0 && w.Told[n-1].Response.GetCanceled() {
		return w.Told[n-1].Time
	}
	return never
}

// createdAt is when the client was told that there is a watch.
func (w *Record) createdAt() int64 {
	if len(w.Told) > 0 {
		return w.Told[0].Time
	}
	return never
}

func (w *watched) beginsAndEnds(calm linearizability.Calm) *linearizability.Violation {
	if by, known := calm.Due(w.Asked); known && w.createdAt() > by {
		return w.broken("prompt", "it was asked for at %s, and not created by %s", linearizability.Clock(w.Asked), linearizability.Clock(by))
	}
	if by, known := calm.Due(w.CancelAsked); known && w.CancelCall > 0 && w.endedAt() > by {
		return w.broken("prompt", "its end was asked for at %s, and had not come by %s", linearizability.Clock(w.CancelAsked), linearizability.Clock(by))
	}
	return nil
}

// until is when the watch owes nothing any more.
func (w *Record) until() int64 {
	if w.CancelCall > 0 {
		return min(w.CancelAsked, w.endedAt())
	}
	return w.endedAt()
}

// tellsSoon relies on that what was told is what was due, in order: see Check.
func (w *watched) tellsSoon(calm linearizability.Calm) *linearizability.Violation {
	var told []int64 // when, of each event
	for _, one := range w.Told {
		for range one.Response.GetEvents() {
			told = append(told, one.Time)
		}
	}
	for i, e := range w.due {
		happened := w.truth.Made(revisionOf(e)).Time
		by, known := calm.Due(max(happened, w.createdAt()))
		if !known || by >= w.until() {
			return nil // nor is any later one
		}
		if i >= len(told) || told[i] > by {
			return w.brokenBy(e, uint64(by), "prompt", "it had to tell by %s of what happened at %s: %s", linearizability.Clock(by), linearizability.Clock(happened), linearizability.Text(e))
		}
	}
	return nil
}

func (w *watched) notifies(calm linearizability.Calm) *linearizability.Violation {
	if !w.Request.GetProgressNotify() || !w.begun || w.first > w.truth.RevisionBy(calm.From)+1 {
		return nil
	}
	due := w.Stream.Due
	for i := 1; i < len(due); i++ {
		by, known := calm.Due(due[i])
		if !known || by >= w.until() || due[i-1] < max(calm.From, w.createdAt()) {
			continue
		}
		if !w.toldBetween(due[i-1], by, func(r *pb.WatchResponse) bool { return r.GetWatchId() != -1 }) {
			return w.broken("prompt", "notifications of progress came due at %s and at %s, and it was told nothing from the first until %s",
				linearizability.Clock(due[i-1]), linearizability.Clock(due[i]), linearizability.Clock(by))
		}
	}
	return nil
}

func (w *Record) toldBetween(from, to int64, what func(*pb.WatchResponse) bool) bool {
	for _, one := range w.Told {
		if one.Time > from && one.Time <= to && what(one.Response) {
			return true
		}
	}
	return false
}

// owesProgress says whether a stream has to answer a request for progress: it has a watch all the time, and none that may begin in the future.
func (s streamed) owesProgress(t *linearizability.Truth, calm linearizability.Calm, from, to int64) (owes bool) {
	for _, w := range s {
		if w.Request.GetStartRevision() > t.RevisionBy(calm.From)+1 && w.Asked <= to && w.endedAt() >= from {
			return false
		}
		owes = owes || w.createdAt() < from && w.until() > to
	}
	return owes
}

// progressAnswers are the stream's answers to requests for progress, in order. Each is in the
// records of all watches.
func (s streamed) progressAnswers() (all []Told) {
	for _, w := range s {
		for _, one := range w.Told {
			if one.Response.GetWatchId() == -1 && !one.Response.GetCreated() {
				all = append(all, one)
			}
		}
	}
	slices.SortFunc(all, func(a, b Told) int { return cmp.Compare(a.Stamp, b.Stamp) })
	return slices.CompactFunc(all, func(a, b Told) bool { return a.Stamp == b.Stamp })
}
