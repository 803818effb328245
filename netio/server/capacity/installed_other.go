//go:build !linux && !darwin && !windows

package capacity

// installedMemory returns 0, for unknown.
func installedMemory() int64 { return 0 }
