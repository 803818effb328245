//go:build unix

package capacity

import "golang.org/x/sys/unix"

// DescriptorLimit returns the process's descriptor limit, which Go has raised to the system's
// maximum.
func DescriptorLimit() uint64 {
	var r unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &r); err != nil {
		return unlimitedDescriptors
	}
	return uint64(r.Cur)
}
