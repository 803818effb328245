package capacity

import "golang.org/x/sys/unix"

// installedMemory is how many bytes of memory the machine has; 0: it does not say.
func installedMemory() int64 {
	bytes, _ := unix.SysctlUint64("hw.memsize") // 0 with an error
	return int64(bytes)
}
