package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/sim/cluster"
)

// The functions of this file compare an idle member with the simulator's own records. Each
// describes a difference, or returns "". The member's lanes must be idle.

// WrongFileAccounting compares a member's records of its files with its disks and its state.
func WrongFileAccounting(p *cluster.Process) string {
	accounting, s := p.Member.FileAccounting(), p.Replica
	var segments []int64
	for _, span := range accounting.Segments {
		segments = append(segments, span.Bytes)
	}
	if onDisk := segmentSizes(s); !slices.Equal(segments, onDisk) {
		return fmt.Sprintf("counts WAL segments of %v bytes, and has %v", segments, onDisk)
	}
	disk, _ := s.Host.Disk("snap").Peek()
	index := p.Member.Status().SnapshotIndex
	isLatest := func(f snapshot.Info) bool {
		return f.Index == index && f.Bytes == accounting.SnapshotBytes
	}
	if all := listSnapshots(disk); index > 0 && !slices.ContainsFunc(all, isLatest) {
		return fmt.Sprintf("counts %d bytes for snapshot %d, and has %v", accounting.SnapshotBytes, index, all)
	}
	sameFile := func(counted, actual values.File) bool {
		mayBeTorn := s.Refusals() > s.RefusalsAtStart && counted.Bytes < actual.Bytes
		return counted == actual || counted.Number == actual.Number && mayBeTorn
	}
	if onDisk := ValueFiles(s); !slices.EqualFunc(accounting.ValueFiles, onDisk, sameFile) {
		return fmt.Sprintf("counts the value files %v, and has %v", accounting.ValueFiles, onDisk)
	}
	v := p.Member.AcquireView()
	defer v.Release()
	if pinned := v.PinnedBytes(); pinned != 0 {
		return fmt.Sprintf("exempts %d pinned bytes from the quota, and has none", pinned)
	}
	var total int64
	for i, f := range accounting.ValueFiles {
		var live int64
		for _, piece := range v.Extents(f.Number) {
			live += int64(piece.Bytes)
		}
		if live != accounting.LiveBytes[i] {
			return fmt.Sprintf("counts %d live bytes in value file %d, and references %d",
				accounting.LiveBytes[i], f.Number, live)
		}
		total += live
	}
	if total != accounting.ValuesInFiles {
		return fmt.Sprintf("counts %d bytes of values in files, and has %d", accounting.ValuesInFiles, total)
	}
	return ""
}

// WrongLeadership compares a leader's lease timers with its leases, and its match indexes with the
// followers' logs. A follower has neither.
func WrongLeadership(p *cluster.Process) string {
	v := p.Member.AcquireView()
	defer v.Release()
	leases := 0
	if p.Role == core.Leader {
		leases = v.LeaseCount()
	}
	if timers := p.Member.Status().LeasesHeld; timers != leases {
		return fmt.Sprintf("has %d lease timers instead of %d", timers, leases)
	}
	matches := p.Member.MatchIndexes()
	for _, s := range p.Replica.Cluster.Present() {
		if matches == nil || s.Process == nil {
			continue
		}
		if match, last := matches[s.Peer.ID], s.Process.Member.LogTail().Durable; match != last {
			return fmt.Sprintf("counts on entry %d at %s, whose WAL ends at %d", match, s.Name, last)
		}
	}
	return ""
}

// LeftoverFiles describes files or file handles that an idle member does not need.
func LeftoverFiles(p *cluster.Process) string {
	s, config := p.Replica, &p.Replica.Cluster.Setup.Node
	for _, name := range cluster.DiskNames {
		open, deleted := s.Host.Disk(name).OpenFiles()
		if len(deleted) > 0 {
			return fmt.Sprintf("keeps the deleted files %v open", deleted)
		}
		slices.Sort(open)
		for i := maxHandles; i < len(open); i++ {
			if open[i] == open[i-maxHandles] {
				return fmt.Sprintf("has more than %d handles of %s", maxHandles, open[i])
			}
		}
	}
	if config.RetainLog != (core.Retained{}) {
		return "" // scenario.PointInTime checks what is retained
	}
	disk, _ := s.Host.Disk("snap").Peek()
	names, _ := disk.List() // never fails
	snapshots := slices.DeleteFunc(names, func(n string) bool {
		return !strings.HasPrefix(n, "snap-")
	})
	if len(snapshots) > 1 {
		return fmt.Sprintf("keeps the snapshots %v", snapshots)
	}
	return excessSegments(p)
}

// maxHandles allows a file to be open for writes and for reads.
const maxHandles = 2

// excessSegments applies the retention rule: before the latest snapshot, the WAL keeps
// at most four times RetainBytes or the state's size, or 64 times for entries that await upload.
func excessSegments(p *cluster.Process) string {
	accounting, config := p.Member.FileAccounting(), &p.Replica.Cluster.Setup.Node
	limit := 4 * max(cmp.Or(config.RetainBytes, 64<<20),
		accounting.SnapshotBytes+accounting.ValuesInFiles)
	if len(accounting.Segments) < 2 ||
		accounting.Segments[1].Before > p.Member.Status().SnapshotIndex {
		return ""
	}
	v := p.Member.AcquireView()
	defer v.Release()
	if b := v.BackupProgress(); b.History != "" && b.Uploaded < accounting.Segments[1].Before {
		limit *= 16
	}
	var withoutOldest int64
	for _, span := range accounting.Segments[1 : len(accounting.Segments)-1] {
		withoutOldest += span.Bytes
	}
	if withoutOldest > limit {
		return fmt.Sprintf("keeps %d WAL segments, although %d bytes suffice", len(accounting.Segments), limit)
	}
	return ""
}

// segmentSizes returns the sizes of the WAL's files on the disk, oldest first.
func segmentSizes(s *cluster.Replica) (sizes []int64) {
	disk, _ := s.Host.Disk("wal").Peek()
	names, _ := disk.List() // never fails, nor do Open and Size
	for _, name := range names {
		if strings.HasPrefix(name, "wal-") && !strings.HasSuffix(name, ".tmp") {
			f, _ := disk.Open(name)
			size, _ := f.Size()
			sizes = append(sizes, size)
		}
	}
	return sizes
}
