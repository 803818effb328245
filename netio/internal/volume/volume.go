// Package volume tells whether directories draw on the same free space.
package volume

// Separate reports whether two directories are known to be on different file systems. In doubt it
// reports false, so that their free space is never counted twice.
func Separate(a, b string) bool {
	deviceA, okA := device(a)
	deviceB, okB := device(b)
	return okA && okB && deviceA != deviceB
}
