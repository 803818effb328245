package capacity

import "golang.org/x/sys/unix"

// installedMemory returns the machine's memory in bytes, or 0 if unknown.
func installedMemory() int64 {
	bytes, _ := unix.SysctlUint64("hw.memsize") // 0 with an error
	return int64(bytes)
}
