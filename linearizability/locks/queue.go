package locks

import (
	"bytes"
	"cmp"
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability/observed"
)

// span is the states [from, to). State n follows the log's first n requests.
type span struct{ from, to int }

// overlaps reports whether the span has a state in [from, to].
func (s span) overlaps(from, to int) bool { return s.from <= to && s.to > from }

// ownership is a span in which one unchanged key was the oldest in a queue.
type ownership struct {
	span
	kv *mvccpb.KeyValue
}

// keyLifetime is the span from a queue key's creation to its deletion.
type keyLifetime struct {
	span
	key            []byte
	createRevision int64
	lease          int64
}

// subject returns the Subject for the entry that created or deleted the key.
func (lt keyLifetime) subject(entry uint64) observed.Subject {
	return observed.Subject{Keys: []observed.Range{{Key: lt.key}}, Leases: []int64{lt.lease}, Entries: []uint64{entry}}
}

// queue is the history of the keys of one lock or election.
type queue struct {
	ownerships []ownership
	lifetimes  []keyLifetime
}

// buildQueue replays the keys under a name.
func buildQueue(t *observed.CommittedLog, name []byte) *queue {
	q := &queue{}
	alive := make(map[string]*mvccpb.KeyValue)
	lifetimeIndex := make(map[string]int) // into q.lifetimes, by key
	for pos := range t.Log() {
		touched := false
		for _, e := range t.EventsOf(pos) {
			kv := e.GetKv()
			if !isQueueKey(kv.GetKey(), name) {
				continue
			}
			touched = true
			old, current := alive[string(kv.GetKey())], kv
			if e.GetType() == mvccpb.Event_DELETE {
				current = nil
			}
			if old != nil && current.GetCreateRevision() != old.GetCreateRevision() {
				q.lifetimes[lifetimeIndex[string(kv.GetKey())]].to = pos + 1
			}
			if current != nil && current.GetCreateRevision() != old.GetCreateRevision() {
				lifetimeIndex[string(kv.GetKey())] = len(q.lifetimes)
				q.lifetimes = append(q.lifetimes, keyLifetime{span{pos + 1, observed.NoPosition}, kv.GetKey(), kv.GetCreateRevision(), kv.GetLease()})
			}
			alive[string(kv.GetKey())] = current
			if current == nil {
				delete(alive, string(kv.GetKey()))
			}
		}
		if touched {
			q.setOwner(pos+1, oldest(alive))
		}
	}
	return q
}

// setOwner records the oldest key from a state on.
func (q *queue) setOwner(from int, kv *mvccpb.KeyValue) {
	if n := len(q.ownerships); n > 0 && q.ownerships[n-1].to == observed.NoPosition {
		if q.ownerships[n-1].kv == kv {
			return
		}
		q.ownerships[n-1].to = from
	}
	if kv != nil {
		q.ownerships = append(q.ownerships, ownership{span{from, observed.NoPosition}, kv})
	}
}

// oldest returns the key with the lowest create revision, or nil.
func oldest(alive map[string]*mvccpb.KeyValue) (first *mvccpb.KeyValue) {
	for _, kv := range alive { // a minimum does not depend on map order
		if first == nil || cmp.Or(cmp.Compare(kv.GetCreateRevision(), first.GetCreateRevision()), bytes.Compare(kv.GetKey(), first.GetKey())) < 0 {
			first = kv
		}
	}
	return first
}

// wasOwner reports whether a key was the oldest in some state in [from, to]. A createRevision of 0
// matches any.
func (q *queue) wasOwner(key []byte, createRevision int64, from, to int) bool {
	for _, own := range q.ownerships {
		if own.overlaps(from, to) && bytes.Equal(own.kv.GetKey(), key) && (createRevision == 0 || createRevision == own.kv.GetCreateRevision()) {
			return true
		}
	}
	return false
}

// describe lists the keys that were queued in some state in [from, to], oldest first.
func (q *queue) describe(t *observed.CommittedLog, from, to int) string {
	text := "\nthe queue in that period, oldest first:"
	for _, lt := range q.lifetimes {
		if !lt.overlaps(from, to) {
			continue
		}
		text += fmt.Sprintf("\n  %s, queued from %s", lt.key, observed.FormatTime(t.AppliedAt(lt.from-1).Time))
		if lt.to <= to {
			text += " until " + observed.FormatTime(t.AppliedAt(lt.to-1).Time)
		}
	}
	return text
}

// wasAbsent reports whether the key with that create revision was missing in some state in [from,
// to].
func (q *queue) wasAbsent(key []byte, createRevision int64, from, to int) bool {
	for _, lt := range q.lifetimes {
		if lt.createRevision == createRevision && bytes.Equal(lt.key, key) && lt.from <= from && lt.to > to {
			return false
		}
	}
	return true
}

// wasEmpty reports whether the queue was empty in some state in [from, to].
func (q *queue) wasEmpty(from, to int) bool {
	for n := from; n <= to; {
		next := n
		for _, own := range q.ownerships {
			if own.from <= n && n < own.to {
				next = own.to
			}
		}
		if next == n {
			return true
		}
		n = next
	}
	return false
}
