package check

import (
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/cluster"
)

// A power loss does most harm just after a step that drops or replaces data, and random images
// seldom fall there. So such steps request images. A run has hundreds of them, too many to boot one
// for each: the n-th step of its kind gets one with probability 1/n. Rare kinds, such as a
// truncation, are then checked most often.

func (c *Checks) addImageSteps() {
	c.On.Writing.Add(func(p *cluster.Process, first, _ uint64, durable bool) {
		if ps := c.stateOf(p); !durable && first <= ps.wal.synced.Index {
			ps.requestImage("truncation")
		}
	})
	c.On.Installed.Add(func(p *cluster.Process, _ core.IndexedHash) {
		c.stateOf(p).requestImage("install")
	})
	c.On.Committed.Add(func(p *cluster.Process, e core.LogEntry) {
		if e.Index == c.upgradeIndex {
			c.stateOf(p).requestImage("format upgrade")
		}
	})
}

// drawStep counts a step, and reports whether it gets an image.
func (c *Checks) drawStep(kind string) bool {
	if !c.bootsImages() {
		return false
	}
	c.imageSteps[kind]++
	return c.imageRNG.Intn(c.imageSteps[kind]) == 0
}

// requestImage may boot an image at the end of the next turn with an fsync.
func (ps *processState) requestImage(kind string) {
	if ps.checks.drawStep(kind) {
		ps.imageDue = true
	}
}

// afterFileStep may boot an image right after a removal or a rename, in the middle of a lane's job.
// It may also boot one later, when the member relies on that step.
func (ps *processState) afterFileStep(op, name string) {
	c, s := ps.checks, ps.Replica
	if s.Process != ps.Process || ps.Failed || s.WrongFrom > 0 {
		return
	}
	prefix, _, _ := strings.Cut(name, "-")
	if !c.drawStep(op + " " + prefix + filepath.Ext(name)) {
		return
	}
	if op == "rename" && c.imageRNG.Permille(500) {
		ps.imageDue = true
	} else if ps.affordsImage() {
		c.withSideWorld(func(w *sideWorld) { w.checkBoot(ps) })
	}
}
