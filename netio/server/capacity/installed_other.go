//go:build !linux && !darwin && !windows

package capacity

// installedMemory is how many bytes of memory the machine has; 0: it does not say.
func installedMemory() int64 { return 0 }
