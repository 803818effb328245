// Package space says whether a member has room to store more: memory to load its state again at
// the next start, and disk for the next snapshot and the log. It only calculates; others measure.
// All sizes are in bytes. The rules for disks are in node/internal/diskspace.
package space

import (
	"fmt"
	"math"

	"github.com/detcd/detcd/node/internal/diskspace"
)

// Unbounded is the limit of a process that has none.
const Unbounded = math.MaxInt64

// Limit is how much memory a process may take.
type Limit struct {
	Bytes    int64
	By, More string // for messages: who says so, and what gives the process more
}

// Use is what a running member's state takes.
type Use struct {
	Stored   int64 // as the space quota counts it
	Keys     int64 // how many there are
	Memory   int64 // as the state counts it
	Snapshot int64 // the newest on the disk
	Log      int64 // what was applied since
	Reserve  int64 // see Disks.Reserve
}

const (
	// processBytes is what a member has in memory beside its data, and minProcessBytes what it has for
	// certain while it loads.
	processBytes, minProcessBytes = 20 << 20, 12 << 20
	// marginPercent is how much more than the state says may be needed, in hundredths. Half of that is
	// needed for certain: Go takes some for itself.
	marginPercent = 10
	// deletionBytes is about what the deletion of a key takes in memory until a compaction.
	deletionBytes = 80
)

func withMargin(bytes int64) int64 { return bytes / 100 * (100 + marginPercent) }

// loadBytes is how much memory a start takes at least, with so much of state and log. Half of the
// limit is the data's in any case, so that none is too low for a member without keys.
func (l Limit) loadBytes(data int64) int64 {
	return data/100*(100+marginPercent/2) + min(minProcessBytes, l.Bytes/2)
}

// Refuses says that so much data certainly does not fit into memory.
func (l Limit) Refuses(data int64) bool { return l.loadBytes(data) > l.Bytes }

// Doubts says that so much data may not fit.
func (l Limit) Doubts(data int64) bool {
	return data > l.Bytes/2 && withMargin(data+processBytes) > l.Bytes
}

// restartBytes is about how much memory a start would take now. It is more than a start is refused for.
func (l Limit) restartBytes(u *Use) int64 {
	return l.loadBytes(u.Memory+u.Log) + min(processBytes, l.Bytes/2) - min(minProcessBytes, l.Bytes/2)
}

// Crowded says that a start may not have enough memory for the state and the present log.
func (l Limit) Crowded(u *Use) bool { return withMargin(l.restartBytes(u)) > l.Bytes }

// deleteAllBytes is how much a start is sure to succeed with after all keys were deleted, and before the
// compaction. So nobody who makes room fails for want of it. Even where memory is crowded, the log
// grows after a snapshot by a quarter of what else makes the next one due.
func (l Limit) deleteAllBytes(u *Use) int64 {
	overhead := processBytes + max(64<<20, u.Memory)/4
	return withMargin(u.Memory + u.Reserve + deletionBytes*u.Keys + min(overhead, l.Bytes/2))
}

// Shortage says how memory is short, and what to do; empty: it is not. was says that the member
// was short of something before.
func (l Limit) Shortage(u *Use, wasShort bool) string {
	if l.Bytes == Unbounded {
		return ""
	}
	if need := l.deleteAllBytes(u); diskspace.Lacks(need, l.Bytes, wasShort) {
		return fmt.Sprintf("memory: the keys and their history use %s, restarting and deleting "+
			"them needs up to %s, and %s. Delete unneeded keys and compact, or give the member %s",
			MiB(u.Memory), MiB(need), l, l.More)
	}
	// The reserve counts twice: in the state, and in the WAL.
	if need := l.restartBytes(u) + 2*u.Reserve; diskspace.Lacks(need, l.Bytes, wasShort) {
		return fmt.Sprintf("memory: a restart needs %s, because the WAL has grown by %s since "+
			"the last snapshot, and %s. The next snapshot resolves this; at this write rate, "+
			"give the member %s", MiB(need), MiB(u.Log), l, l.More)
	}
	return ""
}

// String is a part of a sentence.
func (l Limit) String() string {
	return fmt.Sprintf("the process is limited to %s (%s)", MiB(l.Bytes), l.By)
}

// MiB writes a size for a message. It rounds up.
func MiB(bytes int64) string { return fmt.Sprintf("%d MiB", (bytes+1<<20-1)>>20) }

// Disks is what a member's files take, and how much is free beside them.
type Disks struct {
	DataFree, LogFree int64 // for the snapshots, and for the log
	Apart             bool  // the log has a disk of its own
	Snapshot, Older   int64 // the newest snapshot, and those before it
	Log, Segment      int64 // the files of the log, and the last of them
}

// Reserve is how much may still be stored under the alarm for space that the member raises
// (statemachine/reserve.go). So much is kept back, in memory and on the disk: a restart has to fit,
// too, when the reserve is used up.
func (d *Disks) Reserve(l Limit) int64 {
	return min(l.Bytes/32, diskspace.Disks(*d).Reserve())
}

// Shortage is Limit.Shortage for the disks.
func (d *Disks) Shortage(u *Use, wasShort bool) string {
	sizes := diskspace.Sizes{Snapshot: u.Snapshot, Replay: u.Log, Stored: u.Stored}
	s, low := diskspace.Disks(*d).Shortage(sizes, u.Reserve, wasShort)
	if !low {
		return ""
	}
	return fmt.Sprintf("disk: %s %s, but only %s are free. Free disk space, or delete "+
		"unneeded keys and compact", purposes[s.For], MiB(s.Need), MiB(s.Available))
}

var purposes = [...]string{
	diskspace.ForSnapshotAndWAL: "the next snapshot and the WAL until then need",
	diskspace.ForSnapshot:       "the next snapshot needs",
	diskspace.ForWAL:            "the WAL needs",
}
