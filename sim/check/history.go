package check

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/statemachine"
)

// A compaction or a snapshot that loses an old version changes no state hash. It shows only if a
// client reads that revision, at that member, before the next compaction. So the revision history
// is recorded before a compaction, and compared after each step that rewrites it.

const invariantHistory = "a compaction or a snapshot keeps every readable revision"

// histories has, for each compact revision, a hash of the keys at that revision, followed by a hash
// of each event from there on. It is never iterated.
type histories map[int64][]historyItem

// historyItem is one of those hashes, and the revision from which a view must have it.
type historyItem struct {
	revision int64
	hash     uint64
}

// recordHistory records what must remain after a compaction that no member has applied yet.
func (ps *processState) recordHistory(revision int64) {
	if ps.Member == nil {
		return // an offline tool replays the WAL
	}
	v := ps.Member.AcquireView()
	defer v.Release()
	if v.CompactRevision() < revision && revision <= v.Revision() {
		ps.checkHistory(v, revision)
	}
}

// maybeCheckHistory checks a member that has finished a compaction, or installed a snapshot.
func (ps *processState) maybeCheckHistory() {
	if !ps.historyDue || ps.Failed || ps.Replica.WrongFrom > 0 {
		return
	}
	ps.historyDue = false
	v := ps.Member.AcquireView()
	defer v.Release()
	ps.checkHistory(v, v.CompactRevision())
}

func (ps *processState) checkHistory(v *statemachine.View, from int64) {
	if difference := ps.checks.compareHistory(v, from); difference != "" {
		index, _ := v.Applied()
		ps.failAt(index, invariantHistory, "has, after entry %d, %s", index, difference)
	}
}

// compareHistory describes how a view's history from a revision on differs from the recorded one,
// or returns "". It records the part that is new. It reads no value.
func (c *Checks) compareHistory(v *statemachine.View, from int64) (difference string) {
	skips.History.Pass(&c.Counts)
	mark.Unrecorded(func() { difference = c.histories.compare(v, max(from, 1)) })
	return difference
}

func (h histories) compare(v *statemachine.View, from int64) string {
	known, position := h[from], 0
	defer func() { h[from] = known }()
	matches := func(revision int64, hash uint64) bool {
		if position == len(known) {
			known = append(known, historyItem{revision, hash})
		}
		position++
		return known[position-1].hash == hash
	}
	all := []byte{0}
	keys, err := v.Range(&pb.RangeRequest{Key: all, RangeEnd: all, Revision: from, KeysOnly: true})
	if err != nil {
		return fmt.Sprintf("no keys at revision %d: %v", from, err)
	}
	var sum uint64
	for _, kv := range keys.Response().GetKvs() {
		sum += hashVersion(kv.GetKey(), kv.GetModRevision(), kv.GetVersion())
	}
	if !matches(from, sum) {
		return fmt.Sprintf("other keys at revision %d than the cluster had", from)
	}
	events, err := v.Events(from)
	if err != nil {
		return fmt.Sprintf("no events from revision %d: %v", from, err)
	}
	for e, ok := events.Next(); ok; e, ok = events.Next() {
		size, _ := e.Sizes(false)
		if !matches(e.Revision().Main, hashVersion(e.Key(), e.Revision().Main, int64(size))) {
			return fmt.Sprintf("an event of %q at revision %d, where the cluster had another",
				e.Key(), e.Revision().Main)
		}
	}
	if position < len(known) && known[position].revision <= v.Revision() {
		return fmt.Sprintf("too few events at revision %d", known[position].revision)
	}
	return ""
}

func hashVersion(key []byte, revision, detail int64) uint64 {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, 24), xxhash.Sum64(key))
	b = binary.LittleEndian.AppendUint64(b, uint64(revision))
	return xxhash.Sum64(binary.LittleEndian.AppendUint64(b, uint64(detail)))
}
