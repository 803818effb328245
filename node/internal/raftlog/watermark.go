package raftlog

import (
	"fmt"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// reach maintains the durable watermark: a file on the snapshot disk that records how far the WAL
// is durable. The WAL lane updates it after each WAL write, without a sync. Another lane syncs it
// periodically, so that no response waits for that.
type reach struct {
	file *wal.ReachFile
	// slot was written last, and durable was synced last. While syncing is set, synced is the slot
	// that is being synced. The next write uses none of these, so they survive if it is torn.
	slot, durable, synced int
	syncing               bool
	// wanted is set if a sync should start as soon as no sync and no WAL write is in flight.
	wanted bool
	// unsynced is set if a slot was written since the last sync began.
	unsynced bool
	// last is when the last sync began.
	last port.Instant
	// at is how far the WAL is durable, as of the last write.
	at wal.Reach
}

// next returns the slot for the next write, and records it as the slot written last.
func (k *reach) next() int {
	for slot := range wal.ReachSlots {
		if slot != k.slot && slot != k.durable && !(k.syncing && slot == k.synced) {
			k.slot = slot
			break
		}
	}
	return k.slot
}

// Watermark returns how far the WAL was durable after the last write.
func (w *Log) Watermark() wal.Reach { return w.reach.at }

// openReach opens the watermark file, and records the end of the WAL that was just opened.
func (w *Log) openReach(log *wal.Log) error {
	at := log.Reach()
	f, durable, err := wal.OpenReach(w.ports.SnapshotDisk, at)
	if err != nil {
		return fmt.Errorf("record the WAL's durable watermark: %w", err)
	}
	w.reach = reach{file: f, durable: durable, slot: durable, at: at}
	return nil
}

// noteReach records the watermark after a WAL write. It requests a sync if the write recorded a
// snapshot, settled the WAL or started a segment, or if the last sync is too old.
func (w *Log) noteReach(at wal.Reach, marked, settled bool) {
	k := &w.reach
	k.unsynced = true
	if marked || settled || at.Seq != k.at.Seq ||
		w.env.Now().Sub(k.last) >= w.env.Config().Limits.ReachSyncWithin {
		k.wanted = true
	}
	k.at = at
	w.syncReach()
}

var markReachWaits = mark.New("the note of how far the log reaches is to be synced while " +
	"the log is being written, or while a sync is under way")

// syncReach starts the requested sync, unless a sync or a WAL write is in flight. Later writes use
// other slots.
func (w *Log) syncReach() {
	k := &w.reach
	markReachWaits.HitIf(k.wanted && (k.syncing || w.busy))
	if !k.wanted || k.syncing || w.busy || w.closed || w.env.Err() != nil {
		return
	}
	k.wanted = false
	if !k.unsynced {
		return
	}
	k.unsynced = false
	k.syncing = true
	k.last = w.env.Now()
	k.synced = k.slot
	file := k.file
	var err error
	w.ports.ReachLane.Run(func() { err = file.Sync() }, func() {
		k.syncing = false
		if err != nil {
			w.env.Fail(err)
			return
		}
		k.durable = k.synced
		w.syncReach()
	})
}
