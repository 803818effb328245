package locks

import (
	"bytes"
	"cmp"
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability"
)

// span is some of the log's states in a row, [from, to). State n is what the first n requests of the log made.
type span struct{ from, to int }

// overlaps says whether one of the states is among those from one to another, both included.
func (s span) overlaps(from, to int) bool { return s.from <= to && s.to > from }

// ownership is a time in which one key was the oldest of a lock or an election, unchanged.
type ownership struct {
	span
	kv *mvccpb.KeyValue
}

// keyLifetime is a time in which a key of a lock or an election was there: from its creation until it was gone.
type keyLifetime struct {
	span
	key            []byte
	createRevision int64
	lease          int64
}

// subject is what a violation is about that an entry of the log shows, which made or deleted the key.
func (lt keyLifetime) subject(entry uint64) linearizability.Subject {
	return linearizability.Subject{Keys: []linearizability.Range{{Key: lt.key}}, Leases: []int64{lt.lease}, Entries: []uint64{entry}}
}

// queue is the history of one lock or election: its keys, the oldest of which holds it.
type queue struct {
	ownerships []ownership
	lifetimes  []keyLifetime
}

// buildQueue replays the keys under a name.
func buildQueue(t *linearizability.Truth, name []byte) *queue {
	q := &queue{}
	alive := make(map[string]*mvccpb.KeyValue)
	lifetimeIndex := make(map[string]int) // in tenancies
	for pos := range t.Log() {
		touched := false
		for _, e := range t.ChangesOf(pos) {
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
				q.lifetimes = append(q.lifetimes, keyLifetime{span{pos + 1, linearizability.Nowhere}, kv.GetKey(), kv.GetCreateRevision(), kv.GetLease()})
			}
			if alive[string(kv.GetKey())] = current; current == nil {
				delete(alive, string(kv.GetKey()))
			}
		}
		if touched {
			q.setOwner(pos+1, oldest(alive))
		}
	}
	return q
}

// setOwner notes who is the oldest from a state on.
func (q *queue) setOwner(from int, kv *mvccpb.KeyValue) {
	if n := len(q.ownerships); n > 0 && q.ownerships[n-1].to == linearizability.Nowhere {
		if q.ownerships[n-1].kv == kv {
			return
		}
		q.ownerships[n-1].to = from
	}
	if kv != nil {
		q.ownerships = append(q.ownerships, ownership{span{from, linearizability.Nowhere}, kv})
	}
}

// oldest is the key with the smallest create revision, nil if there is none.
func oldest(alive map[string]*mvccpb.KeyValue) (first *mvccpb.KeyValue) {
	for _, kv := range alive { // the least of them, in whatever order
		if first == nil || cmp.Or(cmp.Compare(kv.GetCreateRevision(), first.GetCreateRevision()), bytes.Compare(kv.GetKey(), first.GetKey())) < 0 {
			first = kv
		}
	}
	return first
}

// wasOwner says whether a key was the oldest in some state from one to another, as it was created in a revision (0: in any).
func (q *queue) wasOwner(key []byte, createRevision int64, from, to int) bool {
	for _, own := range q.ownerships {
		if own.overlaps(from, to) && bytes.Equal(own.kv.GetKey(), key) && (createRevision == 0 || createRevision == own.kv.GetCreateRevision()) {
			return true
		}
	}
	return false
}

// describe lists the places that were in the queue in some state from one to another, in the order of their creation.
func (q *queue) describe(t *linearizability.Truth, from, to int) string {
	text := "\nthe queue in that time, the oldest first:"
	for _, lt := range q.lifetimes {
		if !lt.overlaps(from, to) {
			continue
		}
		text += fmt.Sprintf("\n  %s, there from %s", lt.key, linearizability.Clock(t.When(lt.from-1).Time))
		if lt.to <= to {
			text += " until " + linearizability.Clock(t.When(lt.to-1).Time)
		}
	}
	return text
}

// wasAbsent says whether a key, as it was created in a revision, was not there in some state from one to another.
func (q *queue) wasAbsent(key []byte, createRevision int64, from, to int) bool {
	for _, lt := range q.lifetimes {
		if lt.createRevision == createRevision && bytes.Equal(lt.key, key) && lt.from <= from && lt.to > to {
			return false
		}
	}
	return true
}

// wasEmpty says whether there was no key at all in some state from one to another.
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
