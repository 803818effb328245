package scenario

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// Scrub damages the disks of a minority, and waits until the scrubber has repaired them.
func Scrub(r *Run) {
	rng := r.World.Stream("scrubs")
	if !r.begin(r.Setup.Node.ScrubInterval > 0) || !awaitStableLeader(r) {
		return
	}
	present := shuffled(r.Present(), rng)
	targets := present[:max(1, (len(present)-1)/2)]
	r.sleep(fault.IdleAfter(r.Cluster)) // until the idle members have finished writing
	r.Story.Highlight("a minority's disks are corrupted: the scrubber must repair them")
	r.Counts.Scrubs++
	allDamaged, valueRNG := true, r.World.Stream("scrubs of values")
	for _, s := range targets {
		s.Host.Disk("wal").Tight(false) // a new segment needs space
		if !damageAtRest(s, rng) {
			allDamaged = false
		}
		if len(present) > 1 && valueRNG.Permille(600) {
			fault.DamageValue(s, valueRNG)
		}
	}
	if !allDamaged { // a misdirected write needs a write
		r.Clients.Quiet = false
		audit(r, r.Clients.PickMember(rng), func() { r.Clients.Quiet = true })
	}
	timeout := scrubTimeout(r, targets)
	damaged := func(s *cluster.Replica) bool {
		return needsRepair(s) || s.Host.Disk("wal").Misdirects("wal-")
	}
	r.await("a write while disks are damaged", func() bool { return r.Clients.Quiet })
	r.Advance(r.World.Now()+timeout, func() bool { return !slices.ContainsFunc(targets, damaged) })
	if i := slices.IndexFunc(targets, damaged); i >= 0 {
		s := targets[i]
		r.Failf("damage at rest is found and repaired", "after %v, %s still has damage: WAL %v, others %v",
			timeout, s.Name, s.Host.Disk("wal").Defects(), s.Host.Disk("snap").Defects())
	}
}

// needsRepair reports whether a member's disks have damage that matters. Value files are not
// rewritten: their damaged values must move elsewhere.
func needsRepair(s *cluster.Replica) bool {
	var valueDefects []world.Defect
	for _, name := range cluster.DiskNames {
		for _, d := range s.Host.Disk(name).Defects() {
			if name == "wal" && isLostSettleMark(s.Host.Disk(name), d) {
				continue
			}
			if !check.IsValueFile(d.File) {
				return true
			}
			valueDefects = append(valueDefects, d)
		}
	}
	if len(valueDefects) == 0 {
		return false
	}
	cache := cluster.Local[neededValueCache](s)
	// check.Needs is expensive
	if now := s.Cluster.World.Now(); now >= cache.checkedAt+time.Second {
		cache.checkedAt, cache.needed = now, check.Needs(s, valueDefects)
	}
	return cache.needed
}

// isLostSettleMark reports whether a defect is only the "settled" record that an idle member writes
// after the last batch of a full segment (see package wal). That record is never fsynced, so a
// power loss has the same effect.
func isLostSettleMark(log *world.Disk, d world.Defect) bool {
	const markBytes = 24
	if d.Size != markBytes {
		return false
	}
	end, full := int64(0), false
	err := wal.Dump(log, func(r wal.Record) error {
		if full = r.File > d.File; r.File == d.File {
			end = r.Offset + r.Bytes
		}
		return nil
	})
	return err == nil && full && end == d.Off
}

// damageAtRest damages a member's WAL or snapshot at one offset. It returns false if it misdirects
// the next WAL write instead.
func damageAtRest(s *cluster.Replica, rng *prng.Source) (done bool) {
	log, snap := s.Host.Disk("wal"), s.Host.Disk("snap")
	bit, unreadable, mode := byte(1)<<rng.Intn(8), rng.Permille(400), rng.Intn(4)
	disk, file, off := log, "", int64(0)
	names, _ := snap.List() // never fails
	for _, name := range names {
		if f, err := snap.Open(name); mode == 0 && err == nil && strings.HasPrefix(name, "snap-") && strings.HasSuffix(name, ".snap") {
			size, _ := f.Size() // never fails
			disk, file, off = snap, name, rng.Between(0, size-1)
		}
	}
	if mode == 1 {
		target := rng.Between(0, 1<<30)
		if rng.Permille(500) {
			target = world.Nowhere
		}
		s.Cluster.Story.Say("%s's next WAL write will be lost or misdirected", s.Name)
		log.Misdirect("wal-", target)
		return false
	}
	if file == "" {
		var records []wal.Record
		_ = wal.Dump(log, func(e wal.Record) error { // the records before an error suffice
			if e.Kind != "settled" { // a settled record may be lost
				records = append(records, e)
			}
			return nil
		})
		if len(records) == 0 {
			return true
		}
		r := records[rng.Intn(len(records))]
		file, off = r.File, r.Offset+rng.Between(0, r.Bytes-1)
	}
	s.Cluster.Story.Say("%s at %d is damaged on a disk of %s (unreadable: %v)", file, off, s.Name, unreadable)
	if unreadable {
		disk.MakeUnreadable(file, off)
	} else {
		disk.FlipBits(file, off, bit)
	}
	return true
}

// scrubTimeout returns the time in which the members must finish two scrub passes, and repair the
// damage.
func scrubTimeout(r *Run, replicas []*cluster.Replica) (timeout time.Duration) {
	n := &r.Setup.Node
	bytes := cmp.Or(int64(n.Limits.ScrubBytes), 256<<10)
	step := 2*n.TickInterval + cmp.Or(n.Limits.ScrubPause, 100*time.Millisecond) + 20*r.Setup.MaxDiskLatency
	for _, s := range replicas {
		steps := 10 + (s.Host.Disk("wal").Used()+s.Host.Disk("snap").Used())/bytes
		timeout = max(timeout, 2*n.ScrubInterval+2*time.Duration(steps)*step)
	}
	return timeout + 20*time.Second
}

// neededValueCache caches whether a member needs a value that is damaged on its disk.
type neededValueCache struct {
	needed    bool
	checkedAt time.Duration
}
