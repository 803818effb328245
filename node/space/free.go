package space

import "math"

// Unknown is the free space of a disk that cannot be measured.
const Unknown = -1

// Free is the measured free space of a member's disks. Either may be Unknown.
type Free struct {
	// Data is the free space for snapshots and value files.
	Data int64
	// WAL is the free space for the WAL.
	WAL int64
}

// after returns the free space once bytes were written to the data disk. It assumes the worst case,
// in which that disk holds the WAL too.
func (f Free) after(bytes int64) Free {
	if f.Data != Unknown {
		f.Data = max(0, f.Data-bytes)
	}
	if f.WAL != Unknown {
		f.WAL = max(0, f.WAL-bytes)
	}
	return f
}

// Enough reports whether a disk with the given free space has the wanted bytes.
func Enough(free, want int64) bool { return free == Unknown || free >= want }

// Bounded returns free as a number to which sizes can be added without overflow. Unknown becomes
// more than any disk needs.
func Bounded(free int64) int64 {
	if free == Unknown {
		free = math.MaxInt64
	}
	return min(free, math.MaxInt64/2)
}
