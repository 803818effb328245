package raftlog

import (
	"testing"

	"github.com/detcd/detcd/node/wal"
)

// A torn write must spare the newest slot, the durable slot, and the slot that is being synced.
func TestReach_ANoteIsWrittenOverNoneThatIsNeeded(t *testing.T) {
	needed := func(k *reach) map[int]string {
		slots := map[int]string{k.slot: "written last", k.durable: "synced last"}
		if k.syncing {
			slots[k.synced] = "being synced"
		}
		return slots
	}
	for slot := range wal.ReachSlots {
		for durable := range wal.ReachSlots {
			for synced := range wal.ReachSlots {
				for _, syncing := range []bool{false, true} {
					k := &reach{slot: slot, durable: durable, synced: synced, syncing: syncing}
					kept := needed(k)
					next := k.next()
					if what, taken := kept[next]; taken || next != k.slot {
						t.Errorf("next slot is %d, which was %s (%v); recorded slot is %d",
							next, what, kept, k.slot)
					}
				}
			}
		}
	}
}
