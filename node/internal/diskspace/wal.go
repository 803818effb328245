package diskspace

// FreeForSegment returns how much space the WAL reclaims before it creates a segment.
func FreeForSegment(size int64) int64 { return size + size/2 }

// MinSegment returns the size below which segments never shrink.
func MinSegment(configured int64) int64 { return configured / 64 }

// ShrunkSegment returns the size of future segments after one did not fit. largest is the size of
// the largest file that does fit, and minimum is the WAL's MinSegment.
func ShrunkSegment(largest, minimum int64) int64 { return max(largest/4, minimum) }

// SnapshotInterval returns the WAL growth after which a snapshot of a small state is due, given
// the configured interval and the current and configured sizes of a segment.
func SnapshotInterval(configured, segment, fullSegment int64) int64 {
	if segment < fullSegment {
		return min(configured, 2*segment)
	}
	return configured
}
