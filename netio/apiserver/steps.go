package apiserver

import (
	"time"

	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node/api/call"
)

// EntryTimes records when this member began to write an entry to its WAL, when the entry was
// durable, and when it was known to be committed. The zero value means unknown.
type EntryTimes struct{ Written, Durable, Committed time.Time }

// waitLog lists a call's waits in order, for traces and the slow request log. It needs no
// allocation.
type waitLog struct {
	waits [maxWaits]waitRecord
	n     int
}

// maxWaits exceeds the waits of any call. Further ones would extend the last.
const maxWaits = 5

// waitRecord is one wait. Times are relative to epoch, which costs half as much as a time.Time.
type waitRecord struct {
	kind     call.Kind
	from, to time.Duration
	entry    uint64 // Raft index of the request, or 0
}

var epoch = time.Now()

func (l *waitLog) begin(n call.Need) {
	if l.n < maxWaits {
		l.n++
		l.waits[l.n-1] = waitRecord{kind: n.Kind, from: time.Since(epoch)}
	}
}

func (l *waitLog) end(entry uint64) {
	w := &l.waits[l.n-1]
	w.to = time.Since(epoch)
	w.entry = entry
}

// lastWork returns the duration of the last wait, if that was call.Work.
func (l *waitLog) lastWork() (_ time.Duration, ok bool) {
	if l.n == 0 || l.waits[l.n-1].kind != call.Work {
		return 0, false
	}
	return l.waits[l.n-1].to - l.waits[l.n-1].from, true
}

// step is a phase of a request's latency.
type step struct {
	name     string
	from, to time.Time
	entry    uint64 // Raft index, or 0
}

// steps divides the time from start to end into phases, without gaps:
//
//	door       checks before the member is involved, such as authentication
//	queue      until the entry reaches this member's WAL; includes the round trip to the leader
//	sync       until the entry is fsynced here
//	raft       until the entry is committed
//	apply      until it is applied and visible to reads
//	linearize  until a quorum has confirmed the leader, for a read
//	leader     until the leader has responded to a lease request
//	work       reading keys, or hashing a password
//	answer     the remainder
func (srv *Server) steps(start, end time.Time, l *waitLog) (all []step) {
	prevEnd := start
	addStep := func(name string, t time.Time, entry uint64) {
		if t.Before(prevEnd) {
			t = prevEnd // events on two members may be out of order
		}
		all = append(all, step{name, prevEnd, t, entry})
		prevEnd = t
	}
	for i := range l.waits[:l.n] {
		w := &l.waits[i]
		from, to := epoch.Add(w.from), epoch.Add(w.to)
		if i == 0 {
			addStep("door", from, 0)
		}
		switch w.kind {
		case call.Propose, call.ChangeMembers:
			if t := srv.entryTimes(w.entry); t != (EntryTimes{}) {
				addStep("queue", t.Written, 0)
				addStep("sync", t.Durable, w.entry)
				addStep("raft", t.Committed, w.entry)
				addStep("apply", to, w.entry)
			} else {
				addStep("raft", to, 0)
			}
		case call.Linearize:
			addStep("linearize", to, 0)
		case call.Work:
			addStep("work", to, 0)
		default:
			addStep("leader", to, 0)
		}
	}
	if l.n > 0 {
		addStep("answer", end, 0)
	}
	return all
}

func (srv *Server) entryTimes(entry uint64) EntryTimes {
	if entry == 0 || srv.config.EntryTimes == nil {
		return EntryTimes{}
	}
	return srv.config.EntryTimes(entry)
}

// endTrace ends a request's span, with a child span for each step. The steps of a Raft entry become
// one, as each member traces its own part.
func (srv *Server) endTrace(r *tracing.Request, start, end time.Time, l *waitLog, err error) {
	steps := srv.steps(start, end, l)
	for i := 0; i < len(steps); i++ {
		s := steps[i]
		if s.entry == 0 {
			r.Step(s.name, s.from, s.to)
			continue
		}
		for i+1 < len(steps) && steps[i+1].entry == s.entry {
			i++
		}
		r.Raft(s.entry, s.from, steps[i].to)
	}
	r.End(end, err)
}

// mergeSteps sums the steps of each name, as a log line's keys must be unique.
func mergeSteps(steps []step) (all []step) {
next:
	for _, s := range steps {
		for i := range all {
			if all[i].name == s.name {
				all[i].to = all[i].to.Add(s.to.Sub(s.from))
				continue next
			}
		}
		all = append(all, s)
	}
	return all
}
