package disk

import "golang.org/x/sys/unix"

// swapNames is os.Rename both ways at once.
func swapNames(a, b string) error {
	return unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE)
}
