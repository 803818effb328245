package core

// SavedSnapshot describes a snapshot on this member's disk.
type SavedSnapshot struct {
	Index, Term uint64
	Bytes       int64
}

// Volume is a disk that can report its free bytes.
type Volume interface{ FreeSpace() (int64, error) }

// FreeBytes returns the free bytes of a disk, or -1 if they are unknown.
func FreeBytes(d Volume) int64 {
	free, err := d.FreeSpace()
	if err != nil {
		return -1
	}
	return free
}
