//go:build !detcd_interleave

package interleave

// Point is a scheduling point. It does nothing in this build.
func Point() {}
