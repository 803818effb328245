package watches

import (
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/observed"
)

// CheckLatency checks watch latency against the bound of a fault-free period:
//
//   - A watch is created or canceled soon after the request.
//   - An event arrives soon after it happens, or after the watch is created.
//   - With progress_notify, some response arrives between two notification times, or soon after the
//     second.
//   - Each progress request gets its own response, with a revision no older than the request. Like
//     etcd, a stream with a watch that starts in the future need not respond.
//
// The watches must also pass Check.
func CheckLatency(t *observed.CommittedLog, watches []*Record, faultFree observed.FaultFreePeriod) *observed.Violation {
	for _, stream := range groupByStream(t, watches) {
		shared, faultFree := stream[0].Stream, faultFree
		if shared == nil {
			continue
		}
		if shared.ClosedAt != 0 {
			faultFree.To = min(faultFree.To, shared.ClosedAt)
		}
		if _, ok := faultFree.Deadline(0); !ok {
			continue
		}
		if v := stream.checkLatency(t, faultFree); v != nil {
			return v
		}
	}
	return nil
}

func (s streamWatches) checkLatency(t *observed.CommittedLog, faultFree observed.FaultFreePeriod) *observed.Violation {
	for _, unparsed := range s {
		w, v := parseWatch(t, unparsed.index, unparsed.Record)
		if v != nil {
			return v
		}
		for _, check := range []func(observed.FaultFreePeriod) *observed.Violation{w.checkCreateAndCancelLatency, w.checkEventLatency, w.checkProgressNotify} {
			if v := check(faultFree); v != nil {
				return v
			}
		}
	}
	responses := s.progressResponses()
	for _, requestedAt := range s[0].Stream.ProgressRequests {
		deadline, ok := faultFree.Deadline(requestedAt)
		if !ok || requestedAt < faultFree.From ||
			!s.mustReportProgress(t, faultFree, requestedAt, deadline) {
			continue
		}
		i := slices.IndexFunc(responses, func(a Received) bool {
			return a.Time > requestedAt && a.Time <= deadline && a.Response.GetHeader().GetRevision() >= t.RevisionByTime(requestedAt)
		})
		if i < 0 {
			return s[0].violation("prompt", "its stream got a progress request at %s, and did not respond by %s with revision %d or later",
				observed.FormatTime(requestedAt), observed.FormatTime(deadline), t.RevisionByTime(requestedAt))
		}
		responses = responses[i+1:]
	}
	return nil
}

const never = int64(1<<63 - 1)

// endedAt returns when the client received the canceled response.
func (re *Record) endedAt() int64 {
	if n := len(re.Responses); n > 0 && re.Responses[n-1].Response.GetCanceled() {
		return re.Responses[n-1].Time
	}
	return never
}

// createdAt returns when the client received the created response.
func (re *Record) createdAt() int64 {
	if len(re.Responses) > 0 {
		return re.Responses[0].Time
	}
	return never
}

func (w *parsedWatch) checkCreateAndCancelLatency(faultFree observed.FaultFreePeriod) *observed.Violation {
	if deadline, ok := faultFree.Deadline(w.SentAt); ok && w.createdAt() > deadline {
		return w.violation("prompt", "it was requested at %s, and not created by %s", observed.FormatTime(w.SentAt), observed.FormatTime(deadline))
	}
	if deadline, ok := faultFree.Deadline(w.CancelSentAt); ok && w.CancelCall > 0 && w.endedAt() > deadline {
		return w.violation("prompt", "its cancel request at %s had no response by %s", observed.FormatTime(w.CancelSentAt), observed.FormatTime(deadline))
	}
	return nil
}

// activeUntil returns when the watch's obligation to deliver ends.
func (re *Record) activeUntil() int64 {
	if re.CancelCall > 0 {
		return min(re.CancelSentAt, re.endedAt())
	}
	return re.endedAt()
}

// checkEventLatency assumes that the received events are the expected ones, in order: see Check.
func (w *parsedWatch) checkEventLatency(
	faultFree observed.FaultFreePeriod,
) *observed.Violation {
	var receivedAt []int64 // by event
	for _, received := range w.Responses {
		for range received.Response.GetEvents() {
			receivedAt = append(receivedAt, received.Time)
		}
	}
	for i, e := range w.expected {
		happened := w.committedLog.CreatedAt(revisionOf(e)).Time
		deadline, ok := faultFree.Deadline(max(happened, w.createdAt()))
		if !ok || deadline >= w.activeUntil() {
			return nil // no later event has a deadline either
		}
		if i >= len(receivedAt) || receivedAt[i] > deadline {
			return w.eventViolation(e, uint64(deadline), "prompt", "it had not delivered by %s an event from %s: %s", observed.FormatTime(deadline), observed.FormatTime(happened), observed.FormatMessage(e))
		}
	}
	return nil
}

func (w *parsedWatch) checkProgressNotify(faultFree observed.FaultFreePeriod) *observed.Violation {
	if !w.Request.GetProgressNotify() || !w.created || w.firstRevision > w.committedLog.RevisionByTime(faultFree.From)+1 {
		return nil
	}
	due := w.Stream.NotifyDue
	for i := 1; i < len(due); i++ {
		deadline, ok := faultFree.Deadline(due[i])
		if !ok || deadline >= w.activeUntil() || due[i-1] < max(faultFree.From, w.createdAt()) {
			continue
		}
		if !w.receivedBetween(due[i-1], deadline, func(r *pb.WatchResponse) bool { return r.GetWatchId() != -1 }) {
			return w.violation("prompt", "progress notifications were due at %s and %s, but nothing arrived from the first until %s",
				observed.FormatTime(due[i-1]), observed.FormatTime(due[i]), observed.FormatTime(deadline))
		}
	}
	return nil
}

func (re *Record) receivedBetween(from, to int64, match func(*pb.WatchResponse) bool) bool {
	for _, received := range re.Responses {
		if received.Time > from && received.Time <= to && match(received.Response) {
			return true
		}
	}
	return false
}

// mustReportProgress reports whether a stream must respond to a progress request: it has a watch
// throughout, and none that may start in the future.
func (s streamWatches) mustReportProgress(t *observed.CommittedLog, faultFree observed.FaultFreePeriod, from, to int64) (required bool) {
	for _, w := range s {
		if w.Request.GetStartRevision() > t.RevisionByTime(faultFree.From)+1 && w.SentAt <= to && w.endedAt() >= from {
			return false
		}
		required = required || w.createdAt() < from && w.activeUntil() > to
	}
	return required
}

// progressResponses returns the stream's responses to progress requests, in order. Each appears in
// every watch's record.
func (s streamWatches) progressResponses() (all []Received) {
	for _, w := range s {
		for _, received := range w.Responses {
			if received.Response.GetWatchId() == -1 && !received.Response.GetCreated() {
				all = append(all, received)
			}
		}
	}
	slices.SortFunc(all, func(a, b Received) int { return cmp.Compare(a.Stamp, b.Stamp) })
	return slices.CompactFunc(all, func(a, b Received) bool { return a.Stamp == b.Stamp })
}
