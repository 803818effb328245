package services

import (
	"time"

	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node/call"
)

// What a request has waited for, for the lines about slow ones: see steps.

// EntryTimes says when a member has begun to write an entry to its log, when that was durable, and when the member knew that the entry is committed. The zero
// value: it does not remember.
type EntryTimes struct{ Written, Durable, Committed time.Time }

// waitLog is what a call has waited for, one after the other. It travels as a value, so it takes no
// memory of its own.
type waitLog struct {
	waits [maxWaits]waitRecord
	n     int
}

// maxWaits is more than calls have; what is beyond it joins the last one.
const maxWaits = 5

// waitRecord is one of them. Times are since epoch: that costs half of what a time.Time does.
type waitRecord struct {
	kind     call.Kind
	from, to time.Duration
	entry    uint64 // of the log, that a request was applied with; 0: none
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
	w.to, w.entry = time.Since(epoch), entry
}

// lastWork is how long the call's last piece of work took, if it did any.
func (l *waitLog) lastWork() (_ time.Duration, ok bool) {
	if l.n == 0 || l.waits[l.n-1].kind != call.Work {
		return 0, false
	}
	return l.waits[l.n-1].to - l.waits[l.n-1].from, true
}

// step is a part of the time that a request took.
type step struct {
	name     string
	from, to time.Time
	entry    uint64 // of the log, that this step is about
}

// steps says where the time of a request went that began at start and was answered at end. Nothing is left out between the two:
//
//	door       checks before the member is asked, such as whose token it is
//	queue      until the request's entry reaches this member's log. Where another one leads, the way there and back is in it
//	sync       until this member's disk has the entry
//	raft       until the entry is committed: until the other disks have it
//	apply      until it is applied, and what it did can be read
//	linearize  until a majority has confirmed the leader, for a read
//	leader     until the leader has answered a question about a lease
//	work       reading what is asked for, or hashing a password
//	answer     what follows
func (srv *Server) steps(start, end time.Time, l *waitLog) (all []step) {
	at := start
	addStep := func(name string, t time.Time, entry uint64) {
		if t.Before(at) {
			t = at // two members' news may overtake each other
		}
		all = append(all, step{name, at, t, entry})
		at = t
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

// endTrace ends the span of a request, and makes those of its steps. What follows the entry in the log is one step here: each member tells its own part of that.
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

// mergeSteps joins steps of one name, for a line in which each name may stand once.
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
