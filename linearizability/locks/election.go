package locks

import (
	"bytes"
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
)

// ElectionKind is a unary method of the election service.
type ElectionKind uint8

// The methods.
const (
	Campaign ElectionKind = iota + 1
	Proclaim
	Resign
	Leader
)

func (k ElectionKind) String() string {
	return [...]string{"", "campaign", "proclaim", "resign", "leader"}[k]
}

// ElectionRecord is one call of the election service.
type ElectionRecord struct {
	Kind         ElectionKind
	Client       int
	Name         []byte
	Call, Return uint64 // stamps
	// Outcome is Refused if the client is not the leader (Proclaim), or there is no leader
	// (Leader). It is Unknown without a response, or after another error. Such calls are not
	// checked.
	Outcome observed.Outcome
	// Key and Revision are the leader key in Campaign's response, or in Proclaim's or Resign's
	// request.
	Key      []byte
	Revision int64
	Value    []byte           // proclaimed
	KV       *mvccpb.KeyValue // Leader's response
}

// ObserveRecord is one Observe stream, as its client received it. Call is the stamp of the request,
// and Responses the responses in order.
type ObserveRecord struct {
	Client    int
	Name      []byte
	Call      uint64
	Responses []ObserveResponse
	Live      bool // the stream was open when the run ended
}

// ObserveResponse is one Observe response.
type ObserveResponse struct {
	Stamp uint64
	KV    *mvccpb.KeyValue
}

// CheckElections checks the election invariants. The oldest key under an election's name is the
// leader, so there is at most one.
//
//   - A successful campaigner is the leader at some time between call and response.
//   - Only the leader can proclaim.
//   - A Leader response is true at some time between call and response.
//   - Observers receive the leaders and their values in order, once each, and nothing else. They
//     may miss one only because of a compaction.
func CheckElections(t *observed.CommittedLog, calls []*ElectionRecord, observers []*ObserveRecord) *observed.Violation {
	queues := make(map[string]*queue)
	cachedQueue := func(name []byte) *queue {
		q := queues[string(name)]
		if q == nil {
			q = buildQueue(t, name)
			queues[string(name)] = q
		}
		return q
	}
	for _, c := range calls {
		if problem := c.findError(cachedQueue(c.Name), t.AppliedByStamp(c.Call), t.AppliedByStamp(c.Return)); problem != "" {
			return observed.NewViolation("election", nil, "%s: %s", c, problem).WithSubject(c.subject())
		}
	}
	for _, o := range observers {
		if problem := o.findError(t, cachedQueue(o.Name)); problem != "" {
			return observed.NewViolation("election: observe", nil, "%s: %s", o, problem).WithSubject(o.subject())
		}
	}
	return nil
}

// CheckObserversCaughtUp checks that every open observer has received the last leader and its
// value. Call it at the end of a run, long enough after the faults have healed.
func CheckObserversCaughtUp(t *observed.CommittedLog, observers []*ObserveRecord) *observed.Violation {
	for _, o := range observers {
		q := buildQueue(t, o.Name)
		n := len(q.ownerships)
		if !o.Live || n == 0 || q.ownerships[n-1].to != observed.NoPosition {
			continue
		}
		if want := q.ownerships[n-1].kv; len(o.Responses) == 0 || !proto.Equal(o.Responses[len(o.Responses)-1].KV, want) {
			return observed.NewViolation("election: observe", nil, "%s: it has not received the last leader: %s", o, observed.FormatMessage(want)).
				WithSubject(o.subject()).WithSubject(observed.Subject{Revisions: []int64{want.GetModRevision()}})
		}
	}
	return nil
}

// findError describes why a response fits no state in [from, to], or returns "".
func (r *ElectionRecord) findError(q *queue, from, to int) string {
	switch {
	case r.Outcome == observed.Unknown:
	case r.Kind == Campaign && r.Outcome == observed.Succeeded:
		if !q.wasOwner(r.Key, r.Revision, from, to) {
			return "its key was never the leader between call and response"
		}
	case r.Kind == Proclaim && r.Outcome == observed.Succeeded:
		for _, own := range q.ownerships {
			if own.from > from && own.from <= to && r.matchesLeaderKey(own.kv) && bytes.Equal(own.kv.GetValue(), r.Value) {
				return ""
			}
		}
		return "the leader's value was not set to it between call and response"
	case r.Kind == Proclaim && !q.wasAbsent(r.Key, r.Revision, from, to):
		return "it was rejected, but its key existed throughout the call"
	case r.Kind == Resign && r.Outcome == observed.Succeeded && !q.wasAbsent(r.Key, r.Revision, from, to):
		return "its key existed throughout the call"
	case r.Kind == Leader && r.Outcome == observed.Succeeded:
		for _, own := range q.ownerships {
			if own.overlaps(from, to) && proto.Equal(own.kv, r.KV) {
				return ""
			}
		}
		return "that was never the leader between call and response"
	case r.Kind == Leader && !q.wasEmpty(from, to):
		return "there was a leader throughout the call"
	}
	return ""
}

func (r *ElectionRecord) matchesLeaderKey(kv *mvccpb.KeyValue) bool {
	return bytes.Equal(kv.GetKey(), r.Key) && kv.GetCreateRevision() == r.Revision
}

// findError describes an error in an observer's responses, or returns "". The observer must receive
// the leaders since its call in order, and may miss one only because of a compaction.
func (o *ObserveRecord) findError(t *observed.CommittedLog, q *queue) string {
	next, first := 0, t.AppliedByStamp(o.Call)
	for next < len(q.ownerships) && q.ownerships[next].to <= first {
		next++
	}
	for i, received := range o.Responses {
		match := next
		for match < len(q.ownerships) && !proto.Equal(q.ownerships[match].kv, received.KV) {
			match++
		}
		if match == len(q.ownerships) || q.ownerships[match].from > t.AppliedByStamp(received.Stamp) {
			return fmt.Sprintf("response %d at %s matches no leader since the previous response: %s", i, observed.FormatTime(received.Stamp), observed.FormatMessage(received.KV))
		}
		if i > 0 && match > next && !t.CompactedBy(o.Responses[i-1].KV.GetModRevision()+1, received.Stamp) {
			return fmt.Sprintf("response %d at %s skips an earlier leader or value: %s", i, observed.FormatTime(received.Stamp), observed.FormatMessage(q.ownerships[next].kv))
		}
		next = match + 1
	}
	return ""
}

func (r *ElectionRecord) String() string {
	text := fmt.Sprintf("%v of client %d in %q, from %s to %s", r.Kind, r.Client, r.Name, observed.FormatTime(r.Call), observed.FormatTime(r.Return))
	if len(r.Key) > 0 {
		text += fmt.Sprintf(", key %q of revision %d", r.Key, r.Revision)
	}
	if len(r.Value) > 0 {
		text += fmt.Sprintf(", value %q", r.Value)
	}
	if r.KV != nil {
		text += ", reported leader " + observed.FormatMessage(r.KV)
	}
	return text + ", " + r.Outcome.String()
}

// subject returns the call's Subject: the client and the election's keys.
func (r *ElectionRecord) subject() observed.Subject {
	return observed.Subject{Clients: []int{r.Client}, Keys: []observed.Range{queueRange(r.Name)}, From: r.Call, Until: r.Return}
}

// queueRange returns the range of keys under a name.
func queueRange(name []byte) observed.Range {
	return observed.Range{Key: append(bytes.Clone(name), '/'), End: append(bytes.Clone(name), '/'+1)}
}

func (o *ObserveRecord) String() string {
	return fmt.Sprintf("observer of client %d in %q, from %s", o.Client, o.Name, observed.FormatTime(o.Call))
}

func (o *ObserveRecord) subject() observed.Subject {
	return observed.Subject{Clients: []int{o.Client}, Keys: []observed.Range{queueRange(o.Name)}, From: o.Call}
}
