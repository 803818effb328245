package space

// FreeForSegment returns how much space the WAL reclaims before it creates a segment.
func FreeForSegment(size int64) int64 { return size + size/2 }

// WALTarget returns the free space below which old segments are deleted on the way to a target from
// Sizes. If the data disk has that target, segments are deleted only for the WAL's part of it.
func WALTarget(target, fullSegment, dataFree int64) int64 {
	if Enough(dataFree, target) {
		return min(target, 2*fullSegment)
	}
	return target
}

// MinSegment returns the size below which segments never shrink.
func MinSegment(configured int64) int64 { return configured / 64 }

// ShrunkSegment returns the size of future segments after one did not fit. largest is the size of
// the largest file that does fit, and minimum is the WAL's MinSegment.
func ShrunkSegment(largest, minimum int64) int64 { return max(largest/4, minimum) }

// SparingSegment returns the size of the next segment. One that would only just fit is smaller, or
// it would leave no space for the snapshot that frees its predecessor.
func SparingSegment(size, free, minimum int64) int64 {
	if free < size || free >= FreeForSegment(size) {
		return size
	}
	return min(size, ShrunkSegment(free, minimum))
}

// SnapshotInterval returns the WAL growth after which a snapshot of a small state is due, given
// the configured interval and the current and configured sizes of a segment.
func SnapshotInterval(configured, segment, fullSegment int64) int64 {
	if segment < fullSegment {
		return min(configured, 2*segment)
	}
	return configured
}
