//go:build unix

package capacity

import "golang.org/x/sys/unix"

// DescriptorLimit is how many descriptors this process may have. (Go has raised it to what the system allows.)
func DescriptorLimit() uint64 {
	var r unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &r); err != nil {
		return unlimitedDescriptors
	}
	return uint64(r.Cur)
}
