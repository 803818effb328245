// Package rehearsal plays an operator's runbooks and mistakes on a copy of one member's files.
//
// The copy has a host of its own, whose members start but never run. So a runbook is cheap, and any
// damage is allowed. Every step meets I/O errors and power losses, and is repeated until it ends.
//
// A runbook is a row in runbooks. Its checks are those of bench: a refusal changes no file and
// gives the advice that the runbook then follows, and a member that starts has the original data.
package rehearsal

import (
	"fmt"
	"path/filepath"

	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

const (
	invariantRefusal      = "a refusal changes nothing"
	invariantAdvice       = "a refusal names a way out"
	invariantRepeat       = "a failed step can be repeated"
	invariantKept         = "a runbook loses no data"
	invariantDamage       = "damaged files are refused, or give a state that the cluster had"
	invariantFilesMissing = "a member notices that its files are taken away"
)

var runbooks = []struct {
	name   string
	weight int
	play   func(*bench)
}{
	{"a restart", 1, restart},
	{"a restart with less memory", 1, restartWithLessMemory},
	{"a forced start or a recovery", 2, recoverAlone},
	{"a set-aside and a restore", 3, setAsideAndRestore},
	{"a restore by a script", 2, restoreByScript},
	{"a takeover", 3, takeOver},
	{"a refused takeover", 2, refuseTakeover},
	{"an upgrade of the legacy layout", 2, upgradeLayout},
	{"a repair", 4, repair},
	{"a member that is added again", 1, addAgain},
	{"a bootstrap with wrong flags", 2, bootstrap},
	{"a bootstrap on a full disk", 1, bootstrapOnFullDisk},
	{"misplaced files", 3, misplace},
	{"damaged files", 5, damageFiles},
	{"damaged snapshot files", 3, damageSnapshotFile},
	{"files that are taken away", 1, takeAway},
}

// perRun is the number of runbooks that a run plays.
const perRun = 6

var (
	dataDir     = filepath.FromSlash("/data")
	walDir      = filepath.FromSlash("/log")
	elsewhere   = filepath.FromSlash("/elsewhere")
	memberDir   = filepath.Join(dataDir, datadir.MemberName)
	snapshotDir = filepath.Join(memberDir, datadir.SnapshotName)
)

// Play plays some runbooks on the files of a member of a repaired cluster.
func Play(c *check.Checks) {
	rng := c.World.Stream("rehearsal")
	replicas := c.Present()
	if len(replicas) == 0 {
		return
	}
	s := replicas[rng.Intn(len(replicas))]
	if s.Process == nil || s.MayBeDamaged || s.ValuesDamaged || check.Defective(s) {
		return
	}
	scratch := world.New(rng.Uint64(), nil)
	b := newBench(c, s, scratch.AddHost(s.Peer.ID, 0), rng)
	var weights []int
	for _, r := range runbooks {
		weights = append(weights, r.weight)
	}
	name := "a start"
	b.onFailure = func(invariant, story string) {
		c.Fail(&cluster.Failure{Invariant: invariant, Message: fmt.Sprintf(
			"in %s on a copy of %s, with --wal-dir=%s: %s", name, s, b.flags.WALDir, story)})
	}
	b.copyFrom(s)
	reset := b.host.Save()
	initial := *b
	for i := 0; i < perRun && c.Failure == nil; i++ {
		r := runbooks[rng.Weighted(weights)]
		name = r.name
		c.Story.Say("the operator rehearses %s on a copy of %s", name, s)
		r.play(b)
		skips.Rehearsal.Pass(&c.Counts)
		reset()
		*b = initial
	}
	c.World.Note(world.Judged, 0, scratch.Fingerprint(), 0)
}
