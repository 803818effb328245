package raftlog

import (
	"fmt"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
)

// watermark maintains the durable watermark: a file on the snapshot disk that records how far the
// WAL is durable. The WAL lane updates it after each WAL write, without a sync. Another lane syncs
// it periodically, so that no response waits for that.
type watermark struct {
	file *wal.WatermarkFile
	// written is the slot that was written last, and durable the one that was synced last.
	// syncingSlot is being synced while syncing is set. The next write uses none of these, so they
	// survive if it is torn.
	written, durable, syncingSlot int
	syncing                       bool
	// syncRequested is set if a sync should start as soon as no sync and no WAL write is in flight.
	syncRequested bool
	// dirty is set if a slot was written since the last sync began.
	dirty bool
	// lastSyncAt is when the last sync began.
	lastSyncAt port.Instant
	// watermark is how far the WAL is durable, as of the last write.
	watermark wal.Watermark
}

// nextSlot returns the slot for the next write, and records it as the slot written last.
func (wm *watermark) nextSlot() int {
	for slot := range wal.WatermarkSlots {
		if slot != wm.written && slot != wm.durable && !(wm.syncing && slot == wm.syncingSlot) {
			wm.written = slot
			break
		}
	}
	return wm.written
}

// Watermark returns how far the WAL was durable after the last write.
func (l *Log) Watermark() wal.Watermark { return l.watermark.watermark }

// openWatermark opens the watermark file, and records the end of the WAL that was just opened.
func (l *Log) openWatermark(log *wal.Log) error {
	reach := log.Watermark()
	f, durable, err := wal.OpenWatermark(l.ports.SnapshotDisk, reach)
	if err != nil {
		return fmt.Errorf("record the WAL's durable watermark: %w", err)
	}
	l.watermark = watermark{file: f, durable: durable, written: durable, watermark: reach}
	return nil
}

// advanceWatermark records the watermark after a WAL write. It requests a sync if the write
// recorded a snapshot, settled the WAL or started a segment, or if the last sync is too old.
func (l *Log) advanceWatermark(watermark wal.Watermark, hasSnapshot, settled bool) {
	wm := &l.watermark
	wm.dirty = true
	if hasSnapshot || settled || watermark.Seq != wm.watermark.Seq ||
		l.env.Now().Sub(wm.lastSyncAt) >= l.env.Config().Limits.WatermarkSyncWithin {
		wm.syncRequested = true
	}
	wm.watermark = watermark
	l.maybeSyncWatermark()
}

var markWatermarkSyncWaits = mark.New(
	"a sync of the watermark waits for a WAL write or for another sync")

// maybeSyncWatermark starts the requested sync, unless a sync or a WAL write is in flight. Later
// writes use other slots.
func (l *Log) maybeSyncWatermark() {
	wm := &l.watermark
	markWatermarkSyncWaits.HitIf(wm.syncRequested && (wm.syncing || l.busy))
	if !wm.syncRequested || wm.syncing || l.busy || l.closed || l.env.Err() != nil {
		return
	}
	wm.syncRequested = false
	if !wm.dirty {
		return
	}
	wm.dirty = false
	wm.syncing = true
	wm.lastSyncAt = l.env.Now()
	wm.syncingSlot = wm.written
	file := wm.file
	var err error
	l.ports.WatermarkLane.Run(func() { err = file.Sync() }, func() {
		wm.syncing = false
		if err != nil {
			l.env.Fail(err)
			return
		}
		wm.durable = wm.syncingSlot
		l.maybeSyncWatermark()
	})
}
