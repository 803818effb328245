package space

import (
	"cmp"
	"errors"
	"fmt"
	"math"
)

// Unbounded is the limit of a process that has none.
const Unbounded = math.MaxInt64

// Limit is the memory limit of a process.
type Limit struct {
	Bytes    int64
	By, More string // for messages: the limit's source, and how to raise it
}

// Usage is the size of a running member's state.
type Usage struct {
	Stored   int64 // all versions and rows, including pinned ones
	Keys     int64 // the number of keys
	Memory   int64 // as the state counts it
	Snapshot int64 // the newest on the disk
	Log      int64 // the entries applied since
	Reserve  int64 // see Disks.Reserve
	Segment  int64 // the configured size of a WAL segment; 0: that of the last one
}

const (
	// processBytes is a member's memory use besides its data, and minProcessBytes the minimum of
	// that during startup.
	processBytes, minProcessBytes = 20 << 20, 12 << 20
	// marginPercent is the allowance for memory that the state does not count. The Go runtime
	// always needs half of it.
	marginPercent = 10
	// deletionBytes estimates the memory of a tombstone until its compaction.
	deletionBytes = 80
)

func withMargin(bytes int64) int64 { return bytes / 100 * (100 + marginPercent) }

// loadBytes returns the minimum memory for loading data bytes of state and entries. Half of the
// limit is always available to data, so that an empty member starts under any limit.
func (l Limit) loadBytes(data int64) int64 {
	return data/100*(100+marginPercent/2) + min(minProcessBytes, l.Bytes/2)
}

// Exceeds reports whether data bytes certainly exceed the limit.
func (l Limit) Exceeds(data int64) bool { return l.loadBytes(data) > l.Bytes }

// ErrMayNotFit marks a refusal of data that may fit after all: see Limit.MayExceed.
var ErrMayNotFit = errors.New("too little memory to spare")

// MayExceed reports whether data bytes may exceed the limit.
func (l Limit) MayExceed(data int64) bool {
	return data > l.Bytes/2 && withMargin(data+processBytes) > l.Bytes
}

// restartBytes estimates the memory that a restart would need now. It is higher than loadBytes.
func (l Limit) restartBytes(u *Usage) int64 {
	return l.loadBytes(u.Memory+u.Log) + min(processBytes, l.Bytes/2) - min(minProcessBytes, l.Bytes/2)
}

// RestartMayNotFit reports whether a restart may lack memory for the state and the current WAL.
func (l Limit) RestartMayNotFit(u *Usage) bool { return withMargin(l.restartBytes(u)) > l.Bytes }

// deleteAllBytes returns the memory that guarantees a restart after all keys are deleted, and
// before the compaction. So freeing space never fails for lack of memory. Even if memory is
// Crowded, the WAL grows by a quarter of the usual threshold between snapshots.
func (l Limit) deleteAllBytes(u *Usage) int64 {
	overhead := processBytes + max(64<<20, u.Memory)/4
	return withMargin(u.Memory + u.Reserve + deletionBytes*u.Keys + min(overhead, l.Bytes/2))
}

// Shortage describes a memory shortage and its remedy, or returns "". wasShort means that the
// member already had a shortage.
func (l Limit) Shortage(u *Usage, wasShort bool) string {
	if l.Bytes == Unbounded {
		return ""
	}
	if need := l.deleteAllBytes(u); Lacks(need, l.Bytes, wasShort) {
		return fmt.Sprintf("memory: the keys and their history use %s, restarting and deleting "+
			"them needs up to %s, and %s. Delete unneeded keys and compact, or give the member %s",
			MiB(u.Memory), MiB(need), l, l.More)
	}
	// The reserve counts twice: in the state, and in the WAL.
	if need := l.restartBytes(u) + 2*u.Reserve; Lacks(need, l.Bytes, wasShort) {
		return fmt.Sprintf("memory: a restart needs %s, because the WAL has grown by %s since "+
			"the last snapshot, and %s. The next snapshot resolves this; at this write rate, "+
			"give the member %s", MiB(need), MiB(u.Log), l, l.More)
	}
	return ""
}

// String describes the limit for use in a sentence.
func (l Limit) String() string {
	return fmt.Sprintf("the process is limited to %s (%s)", MiB(l.Bytes), l.By)
}

// MiB formats a size for a message, rounded up.
func MiB(bytes int64) string { return fmt.Sprintf("%d MiB", (bytes+1<<20-1)>>20) }

// AlarmReserve returns how much may still be stored under the NOSPACE alarm that the member raises
// (statemachine/nospacereserve.go). It is set aside in memory and on disk, so that a restart still
// fits when it is used up.
func (d Disks) AlarmReserve(l Limit) int64 {
	return min(l.Bytes/32, d.Reserve())
}

// DescribeShortage is Limit.Shortage for the disks.
func (d Disks) DescribeShortage(u *Usage, wasShort bool) string {
	sizes := Sizes{
		Snapshot: u.Snapshot, Replay: u.Log, Stored: u.Stored,
		FullSegment: cmp.Or(u.Segment, d.Segment),
	}
	s, low := d.Shortage(sizes, u.Reserve, wasShort)
	if !low {
		return ""
	}
	return fmt.Sprintf("disk: %s %s, but only %s are free. Free disk space, or delete "+
		"unneeded keys and compact", purposes[s.For], MiB(s.Need), MiB(s.Available))
}

var purposes = [...]string{
	ForSnapshotAndWAL: "the next snapshot and the WAL until then need",
	ForSnapshot:       "the next snapshot needs",
	ForWAL:            "the WAL needs",
}
