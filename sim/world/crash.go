package world

import (
	"maps"

	"github.com/detcd/detcd/node/port"
)

// crashPanic is the panic value of a disk operation in which the host crashes. Only this package
// recovers it.
type crashPanic struct{}

// runUntilCrash runs fn, and reports whether it returned without a crash.
func runUntilCrash(fn func()) (alive bool) {
	defer func() {
		if r := recover(); r != nil {
			if _, ok := r.(crashPanic); !ok {
				panic(r)
			}
		}
	}()
	fn()
	return true
}

// RunWithCrash runs fn, such as a member's startup, with a crash injected at its disk operation n,
// counted from 0. It reports whether fn returned first. If not, the caller must call Crash.
func (h *Host) RunWithCrash(n int, fn func()) (alive bool) {
	h.Disarm()
	h.crashCountdown = n
	alive = runUntilCrash(fn)
	h.Disarm()
	return alive
}

// ArmCrash injects a crash into lane work, at disk operation n from now, counted from 0. With
// dirOpsOnly, only directory operations count. onCrash runs instead of the rest of the job, and
// must call Crash. The injection ends with the process.
func (h *Host) ArmCrash(n int, dirOpsOnly bool, onCrash func()) {
	h.crashCountdown = n
	h.crashOnDirOpsOnly = dirOpsOnly
	h.onCrash = onCrash
}

// Crash ends the host's process immediately, even during lane work. With powerLoss, the disks keep
// a random part of the unsynced data. Otherwise only the process is killed, and no write is lost.
func (h *Host) Crash(powerLoss bool) {
	if !h.up {
		return
	}
	h.w.Counts.Crashes++
	h.Disarm()
	for _, l := range h.lanes {
		l.interrupt()
	}
	if !powerLoss {
		h.w.net.notifyExit(h)
	}
	h.endProcess()
	var powerLost uint64
	if powerLoss {
		powerLost = 1
		h.poweredOff = true
		h.w.Counts.PowerLosses++
		for _, d := range h.disks {
			d.losePower()
		}
	}
	h.w.Note(Crash, h.id, uint64(h.epoch), powerLost)
}

// Exit ends the host's process as a voluntary exit. Queued lane work never runs.
func (h *Host) Exit() {
	h.w.net.notifyExit(h)
	h.endProcess()
	h.w.Note(Crash, h.id, uint64(h.epoch), 2)
}

// Disarm cancels ArmCrash.
func (h *Host) Disarm() {
	h.crashCountdown = -1
	h.crashOnDirOpsOnly = false
	h.onCrash = nil
}

func (h *Host) endProcess() {
	h.Disarm()
	h.up = false
	h.paused = false
	h.suspendedAt = 0
	h.member = nil
	deferred := h.deferred
	h.deferred = nil
	for _, e := range deferred {
		if e.epoch == 0 && e.kind != Message {
			h.w.schedule(h.w.now, e) // a pending Visit, which is now refused
		}
	}
}

// Save copies the host's disks and file tree. restore replaces their contents with that copy. The
// host must be down for both calls.
func (h *Host) Save() (restore func()) {
	nodes, images := maps.Clone(h.tree.nodes), []*Image(nil)
	for _, d := range h.disks {
		images = append(images, d.Image())
	}
	return func() {
		h.wipe()
		maps.Copy(h.tree.nodes, nodes)
		for i, image := range images {
			h.disks[i].Restore(image)
		}
	}
}

// Wipe calls Save, and then empties the disks and the tree.
func (h *Host) Wipe() (restore func()) {
	defer h.wipe()
	return h.Save()
}

func (h *Host) wipe() {
	if h.up {
		panic("world: cannot replace the disks of a running host")
	}
	clear(h.tree.nodes)
	for _, d := range h.disks {
		d.Clear()
		d.Direct() // a new disk has none of the old one's faults
	}
	h.w.Note(Crash, h.id, uint64(h.epoch), 3)
}

// countDownToCrash precedes each mutating disk operation, and reports whether the host crashes in
// it. The operation then does part of its work and panics with crashPanic.
func (h *Host) countDownToCrash(dirOp bool) (crash bool) {
	if h.crashCountdown < 0 || h.crashOnDirOpsOnly && !dirOp {
		return false
	}
	if h.crashCountdown == 0 {
		h.w.Counts.CrashedInDiskWork++
		return true
	}
	h.crashCountdown--
	return false
}

var (
	_ port.Clock   = (*Clock)(nil)
	_ port.Network = (*NetworkPort)(nil)
	_ port.Disk    = (*Disk)(nil)
	_ port.File    = (*handle)(nil)
	_ port.Lane    = (*Lane)(nil)
)
