package world

import (
	"maps"

	"github.com/detcd/detcd/node/port"
)

// crashPanic is the panic of a disk operation in which the host dies. Only this package recovers it.
type crashPanic struct{}

// runUntilCrash runs fn and says whether the host came through it alive.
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

// BurnFuse runs fn, such as the start of a member, and has the host die in disk operation number n of it, counted from 0. It says whether fn
// came to its end before that. If not, Crash must follow.
func (h *Host) BurnFuse(n int, fn func()) (alive bool) {
	h.Disarm()
	h.crashCountdown = n
	alive = runUntilCrash(fn)
	h.Disarm()
	return alive
}

// ArmFuse has the host die while its lanes work: in disk operation number n from now, counted from 0. With names set only operations that change
// names count. In place of the rest of that work died is called, which must call Crash. The end of the life disarms the fuse.
func (h *Host) ArmFuse(n int, dirOpsOnly bool, onCrash func()) {
	h.crashCountdown, h.crashOnDirOpsOnly, h.onCrash = n, dirOpsOnly, onCrash
}

// Crash ends the host's life at once, also in the middle of what its lanes do. With power set the machine loses its power, and of what was not
// synced the disks keep whatever they happen to keep. Otherwise only the process is killed, and nothing that it wrote is lost.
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
		powerLost, h.poweredOff = 1, true
		h.w.Counts.PowerLosses++
		for _, d := range h.disks {
			d.losePower()
		}
	}
	h.w.Note(Crash, h.id, uint64(h.epoch), powerLost)
}

// Leave ends the host's life as a process does that exits of its own will: what its lanes were given is not done.
func (h *Host) Leave() {
	h.w.net.notifyExit(h)
	h.endProcess()
	h.w.Note(Crash, h.id, uint64(h.epoch), 2)
}

// Disarm takes back ArmFuse.
func (h *Host) Disarm() { h.crashCountdown, h.crashOnDirOpsOnly, h.onCrash = -1, false, nil }

func (h *Host) endProcess() {
	h.Disarm()
	h.up, h.paused, h.suspendedAt, h.member = false, false, 0, nil
	deferred := h.deferred
	h.deferred = nil
	for _, e := range deferred {
		if e.epoch == 0 && e.kind != Message {
			h.w.schedule(h.w.now, e) // a call of Visit: it is refused
		}
	}
}

// Save notes what the disks and the tree of a host hold that is down. restore puts that back, in
// place of what is there by then. The host must be down again for that.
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

// Wipe is Save, and then empties all.
func (h *Host) Wipe() (restore func()) {
	defer h.wipe()
	return h.Save()
}

func (h *Host) wipe() {
	if h.up {
		panic("world: the disks of a host that is up can't be exchanged")
	}
	clear(h.tree.nodes)
	for _, d := range h.disks {
		d.Clear()
	}
	h.w.Note(Crash, h.id, uint64(h.epoch), 3)
}

// countDownToCrash is called before each disk operation that changes something. It returns whether the host dies in this one: the
// operation then does a part of its work and panics with died.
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
	_ port.Network = (*Door)(nil)
	_ port.Disk    = (*Disk)(nil)
	_ port.File    = (*handle)(nil)
	_ port.Lane    = (*Lane)(nil)
)
