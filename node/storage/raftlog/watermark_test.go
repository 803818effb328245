package raftlog

import (
	"testing"

	"github.com/detcd/detcd/node/storage/wal"
)

// A torn write must spare the newest slot, the durable slot, and the slot that is being synced.
func TestWatermark_NextSlotSparesNeededSlots(t *testing.T) {
	needed := func(wm *watermark) map[int]string {
		slots := map[int]string{wm.written: "written last", wm.durable: "synced last"}
		if wm.syncing {
			slots[wm.syncingSlot] = "being synced"
		}
		return slots
	}
	for slot := range wal.WatermarkSlots {
		for durable := range wal.WatermarkSlots {
			for synced := range wal.WatermarkSlots {
				for _, syncing := range []bool{false, true} {
					wm := &watermark{
						written:     slot,
						durable:     durable,
						syncingSlot: synced,
						syncing:     syncing,
					}
					kept := needed(wm)
					next := wm.nextSlot()
					if what, taken := kept[next]; taken || next != wm.written {
						t.Errorf("next slot is %d, which was %s (%v); recorded slot is %d",
							next, what, kept, wm.written)
					}
				}
			}
		}
	}
}
