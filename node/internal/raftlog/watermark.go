package raftlog

import (
	"fmt"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// reach keeps the file that says how far the log is durable, on the disk of the snapshots. The log's lane writes to it after each write of
// the log, without a sync; a lane of its own syncs it now and then, so that no answer waits for that.
type reach struct {
	file *wal.ReachFile
	// slot is where the log's lane wrote last, durable the one that was synced last, synced the one that is being synced, while syncing. None of
	// them is written to next: each can be read whatever becomes of that write.
	slot, durable, synced int
	syncing               bool
	// wanted: a sync is to begin as soon as none is under way, and no write.
	wanted bool
	// unsynced: something was written since the last sync began.
	unsynced bool
	// last is when the last sync began, at how far the log is durable, as of the last write.
	last port.Instant
	at   wal.Reach
}

// next returns the slot for the next write of the log's lane, and takes it for written.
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

// openReach has the file say how far the log reaches, which was just opened.
func (w *Log) openReach(log *wal.Log) error {
	at := log.Reach()
	f, durable, err := wal.OpenReach(w.ports.SnapshotDisk, at)
	if err != nil {
		return fmt.Errorf("record the WAL's durable watermark: %w", err)
	}
	w.reach = reach{file: f, durable: durable, slot: durable, at: at}
	return nil
}

// noteReach takes notice of a write of the log that is done: at is how far it reaches now.
func (w *Log) noteReach(at wal.Reach, marked, settled bool) {
	k := &w.reach
	k.unsynced = true
	if marked || settled || at.Seq != k.at.Seq || w.env.Now().Sub(k.last) >= w.env.Config().Limits.ReachSyncWithin {
		k.wanted = true
	}
	k.at = at
	w.syncReach()
}

var markReachWaits = mark.New("the note of how far the log reaches is to be synced while the log is being written, or while a sync is under way")

// syncReach begins the sync that is wanted, unless it has to wait. Writes go on in another slot.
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
	k.unsynced, k.syncing, k.last = false, true, w.env.Now()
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
