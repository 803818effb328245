package search

import (
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// mismatch is a response that does not fit the model's state.
type mismatch struct {
	step   *step
	reason func() string
	// needs cover every way in which more writes could make the response fit. A violation is only
	// as sound as this list is complete.
	needs []need
	// related are the steps that a report shows beside it.
	related []*step
	// kv is the version in the response, if that is the cause.
	kv *mvccpb.KeyValue
	// blamed, if set, is shown as wrong in place of step.
	blamed *step
}

// need is a missing write of a key, with a revision in (after, until].
type need struct {
	key          []byte
	after, until int64
	kind         needKind
	// lease, unless 0, is the only lease whose end could help.
	lease int64
}

type needKind uint8

const (
	anyWrite needKind = iota
	aPut
	// aDeletion includes a put with a lease, as that lease may end later.
	aDeletion
	// nothing can help, but the key's earlier writes are part of the cause.
	nothing
)

func (e *execution) mismatch(reason func() string, needs ...need) *mismatch {
	return &mismatch{step: e.step, reason: reason, needs: needs}
}

// about adds related steps. It ignores nil.
func (m *mismatch) about(steps ...*step) *mismatch {
	for _, s := range steps {
		if s != nil {
			m.related = append(m.related, s)
		}
	}
	return m
}

// revision returns the revision of the state on which the step depends.
func (e *execution) revision() int64 {
	if e.step.writes || e.step.watch != nil {
		return e.step.revision - 1
	}
	return e.step.revision
}

func (e *execution) needAny(key []byte) need { return need{key: key, until: e.revision()} }

func (e *execution) needPut(key []byte) need {
	return need{key: key, until: e.revision(), kind: aPut}
}

// needPutAt is the need for a put at one revision.
func (e *execution) needPutAt(key []byte, revision int64) need {
	return need{key: key, after: revision - 1, until: min(revision, e.revision()), kind: aPut}
}

// needDeletion is the need to delete a version.
func (e *execution) needDeletion(v *version) need {
	return need{key: v.key, after: v.Mod, until: e.revision(), kind: aDeletion, lease: v.Lease}
}

// needAnyIn returns the needs for a write to any key in a range.
func (e *execution) needAnyIn(key, end []byte) (needs []need) {
	for _, k := range e.contestedIn(key, end) {
		needs = append(needs, e.needAny(k.key))
	}
	return needs
}

// needVersion returns the need that leads from the model's version of a key to that of a response.
// Either may be nil.
func (e *execution) needVersion(key []byte, v *version, kv *mvccpb.KeyValue) need {
	// More writes can undo a deletion or change a put's result only through leases and kept values.
	contested := e.contestedIn(key, nil)
	conditional := len(contested) > 0 && contested[0].conditional
	switch {
	case kv == nil:
		return e.needDeletion(v)
	case v == nil || v.Mod != kv.ModRevision:
		return e.needPutAt(key, kv.ModRevision)
	case v.Create < kv.CreateRevision:
		for v != nil && v.Mod > kv.CreateRevision {
			v = v.previous
		}
		if v == nil || v.Mod != kv.CreateRevision {
			return e.needPutAt(key, kv.CreateRevision)
		}
		n := e.needDeletion(v.previous)
		n.until = v.Mod - 1
		return n
	case v.Create > kv.CreateRevision && (!conditional || e.writers[kv.CreateRevision] == nil):
		return e.needPutAt(key, kv.CreateRevision)
	case v.Create == kv.CreateRevision && v.Count < kv.Version:
		return need{key: key, after: v.Create, until: v.Mod - 1, kind: aPut}
	}
	n := e.needAny(key)
	if !conditional {
		n.kind = nothing
	}
	return n
}

// state describes the model's version of a key.
func (e *execution) state(key []byte, v *version) string {
	if v == nil {
		return "no key " + e.formatKey(key)
	}
	return e.format(v.keyValue())
}

// writerOf returns the step that wrote a version, or nil.
func (e *execution) writerOf(v *version) *step {
	if v == nil {
		return nil
	}
	return e.writers[v.Mod]
}

// wrongKey is the mismatch of a response that shows kv in place of v. Either may be nil.
func (e *execution) wrongKey(key []byte, v *version, kv *mvccpb.KeyValue) *mismatch {
	m := e.mismatch(func() string {
		shown := e.state(key, nil)
		if kv != nil {
			shown = e.format(kv)
		}
		kind := "Wrong key"
		if v != nil && kv.GetModRevision() < v.Mod {
			kind = "Lost write or stale read"
		}
		return fmt.Sprintf("%s: a response of revision %d shows %s, but the writes leave %s.",
			kind, e.step.revision, shown, e.state(key, v))
	}, e.needVersion(key, v, kv))
	m.kv = kv
	m.about(e.writerOf(v))
	if kv != nil {
		m.about(e.writers[kv.ModRevision])
		if v != nil && v.Create != kv.CreateRevision {
			m.about(e.writers[kv.CreateRevision])
		}
	}
	return m
}

// wrongCount is the mismatch of a response that counts other keys than the found ones.
func (e *execution) wrongCount(key, end []byte, found []*version, count int64) *mismatch {
	m := e.mismatch(func() string {
		return fmt.Sprintf("A response of revision %d counts %d keys, but the writes leave %d.",
			e.step.revision, count, len(found))
	})
	if count < int64(len(found)) {
		var newest int64
		for _, v := range found {
			m.needs = append(m.needs, e.needDeletion(v))
			newest = max(newest, v.Mod)
		}
		return m.about(e.writers[newest])
	}
	if len(end) == 0 {
		m.needs = append(m.needs, e.needPut(key))
		return m
	}
	for _, k := range e.contestedIn(key, end) {
		if e.now.get(k.key) == nil {
			m.needs = append(m.needs, e.needPut(k.key))
		}
	}
	return m
}

func (e *execution) wrongSelection(key, end []byte) *mismatch {
	return e.mismatch(func() string {
		return "A response does not have the keys that its range, filters, order and limit select."
	}, e.needAnyIn(key, end)...)
}

// wrongSuccess is the mismatch of a transaction that succeeded, although v fails a compare.
func (e *execution) wrongSuccess(c *pb.Compare, v *version) *mismatch {
	m := e.mismatch(func() string {
		return fmt.Sprintf("Lost update: a transaction succeeded at revision %d, but the writes "+
			"before it leave %s, which fails its compare.", e.step.revision, e.state(c.GetKey(), v))
	}).about(e.writerOf(v))
	isSwap := len(c.GetRangeEnd()) == 0 && c.GetResult() == pb.Compare_EQUAL &&
		slices.Contains(revisionTargets, c.GetTarget())
	operand := c.GetModRevision()
	switch {
	case isSwap && operand|c.GetCreateRevision()|c.GetVersion() == 0:
		m.needs = []need{e.needDeletion(v)}
	case isSwap && c.GetTarget() == pb.Compare_MOD && operand != 0:
		m.needs = []need{e.needPutAt(c.GetKey(), operand)}
		m.about(e.writers[operand])
	default:
		m.needs = e.needAnyIn(c.GetKey(), c.GetRangeEnd())
	}
	return m
}

// revisionTargets are the targets that are 0 only for a missing key.
var revisionTargets = []pb.Compare_CompareTarget{
	pb.Compare_MOD, pb.Compare_CREATE, pb.Compare_VERSION}

// wrongFailure is the mismatch of a transaction that failed, although all its compares hold.
func (e *execution) wrongFailure(compares []*pb.Compare) *mismatch {
	m := e.mismatch(func() string {
		return fmt.Sprintf("A transaction failed at revision %d, but the writes before it satisfy "+
			"its compares.", e.step.revision)
	})
	for _, c := range compares {
		m.needs = append(m.needs, e.needAnyIn(c.GetKey(), c.GetRangeEnd())...)
		m.about(e.writerOf(e.before.get(c.GetKey())))
	}
	return m
}

// nothingToDelete is the mismatch of a guess that changes no key, and so has no revision.
func (e *execution) nothingToDelete() *mismatch {
	m := e.mismatch(func() string {
		return fmt.Sprintf("Revision %d has no key to delete.", e.step.revision)
	})
	for _, k := range e.step.candidate.keys {
		m.needs = append(m.needs, e.needPut(k.key))
	}
	return m
}

// missedEvent is the mismatch of a change that a watcher did not receive.
func (e *execution) missedEvent(c change) *mismatch {
	m := e.mismatch(func() string {
		return fmt.Sprintf("Missed event: revision %d changed %s, but a watcher went past it "+
			"without that event.", e.step.revision, e.formatKey(c.key))
	})
	if c.after == nil { // the key may have been gone already, or had another lease
		m.needs = []need{e.needAny(c.key)}
	}
	return m
}

// extraEvent is the mismatch of an event that its revision's write did not cause.
func (e *execution) extraEvent(event *mvccpb.Event) *mismatch {
	m := e.mismatch(func() string {
		return fmt.Sprintf("A watcher received %s, which no write of that revision sends to it.",
			e.format(event))
	})
	if event.GetType() == mvccpb.Event_DELETE {
		m.needs = []need{e.needPut(event.GetKv().GetKey())}
	}
	return m
}

// eventWithoutWrite is the mismatch of an event whose revision has no write yet.
func (e *execution) eventWithoutWrite(event *mvccpb.Event) *mismatch {
	m := e.extraEvent(event)
	kv := event.GetKv()
	m.needs = []need{{key: kv.GetKey(), after: e.step.revision - 1, until: e.step.revision}}
	if event.GetType() == mvccpb.Event_PUT {
		m.needs[0].kind = aPut
		m.kv = kv
	} else {
		m.needs[0].kind = aDeletion
	}
	return m
}
