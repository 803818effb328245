package core

// SavedSnapshot is a snapshot on this member's disk.
type SavedSnapshot struct {
	Index, Term uint64
	Bytes       int64
}

// Volume is a disk that can report its free bytes.
type Volume interface{ Room() (int64, error) }

// FreeBytes is how much room a disk has; -1: it can't tell.
func FreeBytes(d Volume) int64 {
	room, err := d.Room()
	if err != nil {
		return -1
	}
	return room
}
