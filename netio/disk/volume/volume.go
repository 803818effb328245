// Package volume determines whether directories share the same free space, and whether their disk
// is mounted.
package volume

import "path/filepath"

// Separate reports whether two directories are known to be on different file systems. In doubt it
// reports false, so that their free space is never counted twice. The directories need not exist
// yet: a member creates them with their first files.
func Separate(a, b string) bool {
	deviceA, okA := nearestDevice(a)
	deviceB, okB := nearestDevice(b)
	return okA && okB && deviceA != deviceB
}

// nearestDevice returns the device of dir, or of the nearest directory above it that exists.
func nearestDevice(dir string) (id uint64, ok bool) {
	for {
		id, ok = device(dir)
		parent := filepath.Dir(dir)
		if ok || parent == dir {
			return id, ok
		}
		dir = parent
	}
}
