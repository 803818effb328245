package disk

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
)

// Place returns a number, never 0, that identifies a directory on this machine until it reboots. A
// copy of the directory, its volume or the machine's image has another. If the system cannot tell
// these apart, each call returns a new number.
func Place(dir string) uint64 {
	identity, err := identifyDir(dir)
	if err != nil {
		identity = rand.Text()
	}
	sum := sha256.Sum256([]byte(identity))
	return max(1, binary.BigEndian.Uint64(sum[:]))
}
