package space

// Disks is a measurement of a member's disks and files.
type Disks struct {
	// DataFree and LogFree are the Bounded free space for snapshots and for the WAL.
	DataFree, LogFree int64
	// SeparateWAL reports that the WAL has a disk of its own.
	SeparateWAL bool
	// Snapshot is the size of the latest snapshot, and Older of all snapshots before it.
	Snapshot, Older int64
	// Log is the size of all WAL segments, and Segment of the last one.
	Log, Segment int64
}

// Purpose is the reason for needing space.
type Purpose int

const (
	// ForSnapshotAndWAL is the need of a disk that holds both.
	ForSnapshotAndWAL Purpose = iota
	// ForSnapshot is the need of the data disk, if the WAL has a disk of its own.
	ForSnapshot
	// ForWAL is the need of that disk.
	ForWAL
)

// Shortage is a reason to raise the NOSPACE alarm.
type Shortage struct {
	For Purpose
	// Need is the space that must be available.
	Need int64
	// Available is the space that is free or reclaimable.
	Available int64
}

// Reserve returns how much the disks allow to be stored under the alarm.
func (d Disks) Reserve() int64 { return min((d.DataFree+d.Snapshot+d.Older+d.Log)/32, 64<<20) }

// Shortage reports whether the member is low on disk space, and why. s.Segment is not used.
// reserve is the alarm's reserve, and wasLow the result of the previous check.
func (d Disks) Shortage(s Sizes, reserve int64, wasLow bool) (_ Shortage, low bool) {
	oldWAL := d.oldWAL(s)
	data := Shortage{For: ForSnapshot, Need: s.MaxSnapshot() + reserve}
	data.Available = d.DataFree + d.Older
	wal := Shortage{For: ForWAL, Need: min(d.Segment, walMargin(s.FullSegment)) + reserve}
	wal.Available = d.LogFree + oldWAL
	if !d.SeparateWAL {
		data.For = ForSnapshotAndWAL
		data.Need += wal.Need
		data.Available += oldWAL
	}
	if Lacks(data.Need, data.Available, wasLow) {
		return data, true
	}
	if d.SeparateWAL && Lacks(wal.Need, wal.Available, wasLow) {
		return wal, true
	}
	return Shortage{}, false
}

// walMargin is the space that the WAL needs to go on. The next segment shrinks to fit into it.
func walMargin(fullSegment int64) int64 { return fullSegment / 2 }

// oldWAL estimates the size of the segments that can be deleted.
func (d Disks) oldWAL(s Sizes) int64 { return max(0, d.Log-s.Replay-2*d.Segment) }

// Exhausted reports whether a member has too little space to go on. was is the result of the
// previous check. obsoleteWAL is the exact size of the segments that a restart does not need.
// oldWAL would not do: its error can be a whole segment, once the newer ones have shrunk.
func (d Disks) Exhausted(obsoleteWAL, fullSegment int64, was bool) bool {
	return Lacks(walMargin(fullSegment), d.available(d.Older, obsoleteWAL), was)
}

// DataNearlyExhausted reports whether a data disk without the WAL is within two reserves of being
// Exhausted. A disk that holds both has a Shortage by then, but this one may need less.
func (d Disks) DataNearlyExhausted(fullSegment, reserve int64) bool {
	return d.SeparateWAL && d.DataFree+d.Older < walMargin(fullSegment)+2*reserve
}

// Intake returns how many bytes of entries a follower may take until its next measurement. Old
// snapshots do not count, as the WAL cannot delete them.
func (d Disks) Intake(obsoleteWAL int64) int64 { return d.available(0, obsoleteWAL) / 4 }

// available returns the space of the fuller disk after some snapshots and segments are deleted.
func (d Disks) available(snapshots, segments int64) int64 {
	if d.SeparateWAL {
		return min(d.DataFree+snapshots, d.LogFree+segments)
	}
	return d.DataFree + snapshots + segments
}

// GainsByOwnSnapshot reports whether a snapshot would let an Exhausted member delete WAL on the disk
// that it lacks. A new segment may have just taken the space that its predecessor will free.
func (d Disks) GainsByOwnSnapshot() bool {
	return d.Log > d.Segment && (!d.SeparateWAL || d.LogFree <= d.DataFree)
}

// GainsBySnapshot reports whether an Exhausted member with a state of own bytes can receive a
// leader's of stored bytes, and would then be able to go on.
func (d Disks) GainsBySnapshot(own, stored, fullSegment int64) bool {
	return stored+stored/4 < d.DataFree+d.Older && own-stored > walMargin(fullSegment)
}

// Lacks reports whether too little is available for the alarm to be off. wasLow is the result of
// the previous check. Memory is checked in the same way, because it shares the alarm.
func Lacks(need, available int64, wasLow bool) bool {
	if wasLow {
		need += need / 16
	}
	return need > available
}
