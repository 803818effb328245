//go:build !linux && !darwin

package volume

// device is unknown on these systems, as is their free space.
func device(string) (id uint64, ok bool) { return 0, false }
