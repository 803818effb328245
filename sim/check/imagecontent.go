package check

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check/skips"
)

// An image that starts may still hold too little, too much or something else. A real restart would
// seldom show that, as the leader repairs the log and later writes replace the state. So this file
// compares a booted image with its member.

const (
	invariantImageLog   = "a disk image has its member's log"
	invariantImageState = "a disk image has the cluster's state"
)

// checkLog compares a copy that has just been opened with the durable log of its member. A WAL
// write is atomic, so the copy has all of the write in flight, or none of it.
func (c *memberCopy) checkLog(ps *processState) {
	got, want := c.Progress(), ps.Member.Progress()
	image, member := c.Status(), ps.Member.Status()
	end := wal.LogEnd{Index: got.Last, Term: c.TermOf(got.Last)}
	installs := image.SnapshotIndex == got.Last && image.SnapshotIndex > member.SnapshotIndex
	durable := want.Durable
	switch {
	case end != ps.wal.synced && end != ps.wal.writing && !installs:
		c.fail(invariantImageLog, "its log would end at %+v, but it has fsynced it up to %+v",
			end, ps.wal.synced)
	case got.Term < durable.Term || got.Commit < durable.Commit ||
		got.Term == durable.Term && durable.Vote != 0 && got.Vote != durable.Vote:
		c.fail(invariantImageLog, "it would start with %+v, but it has fsynced %+v",
			got.HardState, durable)
	case c.replica.Began && (got.Term > want.Term || got.Commit > want.Commit):
		c.fail(invariantImageLog, "it would start with %+v, but it has only reached %+v",
			got.HardState, want.HardState)
	case image.SnapshotIndex < member.SnapshotIndex:
		c.fail(invariantImageLog, "it would start from snapshot %d, but it relies on snapshot %d",
			image.SnapshotIndex, member.SnapshotIndex)
	case got.Incarnation <= want.Incarnation:
		c.fail(invariantImageLog, "it would use incarnation %d again", got.Incarnation)
	case member.HistoryID != 0 && image.HistoryID != member.HistoryID:
		c.fail(invariantImageLog, "it would be in cluster history %x, instead of %x",
			image.HistoryID, member.HistoryID)
	}
	c.checkWatermark(ps, got.Last)
	c.checkEntries(ps, got.Commit)
}

// checkWatermark checks that a restart would detect the loss of the last finished write. It reads
// the member's own disk, as the watermark need not survive a power loss.
func (c *memberCopy) checkWatermark(ps *processState, last uint64) {
	disk, _ := c.replica.Host.Disk("snap").Peek()
	w, err := wal.ReadWatermark(disk)
	switch {
	case w == nil:
		ps.failAt(last, invariantImageLog, "has no watermark: %v", cmp.Or(err, port.ErrNotExist))
	case w.Last != last && w.Last != ps.wal.synced.Index:
		ps.failAt(last, invariantImageLog, "has fsynced entry %d, but its watermark is at entry %d",
			ps.wal.synced.Index, w.Last)
	}
}

// checkEntries compares the entries that the copy would apply or send to a follower: with the
// committed ones, and with those in the member's memory.
func (c *memberCopy) checkEntries(ps *processState, commit uint64) {
	evicted, err := c.evictedEntries()
	if err != nil {
		c.fail(invariantImageLog, "it would offer followers the entries after %d, but: %v",
			c.LogFloor(), err)
	}
	checks, cached := ps.checks, ps.Member.CachedEntries()
	for _, e := range append(evicted, c.CachedEntries()...) {
		index, term := e.GetIndex(), e.GetTerm()
		committed, own := checks.CommittedTerm(index), entryAt(cached, index)
		switch {
		case term != c.TermOf(index):
			c.fail(invariantImageLog, "it would take entry %d of term %d for one of term %d",
				index, term, c.TermOf(index))
		case index <= commit && committed != 0 && term != committed:
			c.fail(invariantImageLog, "it would have entry %d of term %d as committed, "+
				"instead of term %d", index, term, committed)
		case own.GetTerm() == term:
			if own.GetType() != e.GetType() || !bytes.Equal(own.GetData(), e.GetData()) {
				c.fail(invariantImageLog, "its entry %d would have other content", index)
			}
		case term == committed && index < checks.Next:
			id, hash := uint64(c.replica.Peer.ID), xxhash.Sum64(e.GetData())
			if checks.Durability.Committed(id, index, term, hash) != nil {
				c.fail(invariantImageLog, "its entry %d would differ from the committed one", index)
			}
		}
	}
}

// evictedEntries reads the entries before the copy's snapshot. A start does not read old segments,
// so it does not see where a peer's snapshot has replaced entries: a follower that reaches such a
// gap gets a snapshot. The read may therefore fail only if the WAL itself records a gap.
func (c *memberCopy) evictedEntries() ([]*raftpb.Entry, error) {
	entries, readErr := c.EvictedEntries()
	if !errors.Is(readErr, wal.ErrGone) {
		return entries, readErr
	}
	floor, base := c.LogFloor(), c.Status().SnapshotIndex
	err := wal.Replay(c.host.Disk("wal"), floor, func(e *raftpb.Entry) error {
		if e.GetIndex() <= base {
			entries = append(entries, e)
		}
		return nil
	})
	if err == nil && uint64(len(entries)) == base-floor {
		return nil, readErr
	}
	return entries, err
}

// entryAt returns one of consecutive entries, or nil.
func entryAt(entries []*raftpb.Entry, index uint64) *raftpb.Entry {
	if len(entries) == 0 || index < entries[0].GetIndex() ||
		index > entries[len(entries)-1].GetIndex() {
		return nil
	}
	return entries[index-entries[0].GetIndex()]
}

// checkState checks a copy that has applied its log. The state hash covers only the newest versions
// and reads no value, so it also reads all of the revision history.
func (c *memberCopy) checkState(checks *Checks) {
	v := c.AcquireView()
	defer v.Release()
	index, _ := v.Applied()
	if hash, known := checks.States.At(index); known && hash != v.StateHash() {
		c.fail(invariantImageState, "it would have another state after entry %d", index)
	}
	_, err := v.ScanHistoryHash()
	if err != nil && !skips.DamagedImage.If(&checks.Counts, c.replica.ValuesDamaged) {
		c.fail(invariantImageState, "it would lose a value: %v", err)
	}
	if difference := checks.compareHistory(v, v.CompactRevision()); difference != "" {
		c.fail(invariantImageState, "it would have %s", difference)
	}
}
