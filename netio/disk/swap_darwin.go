package disk

import "golang.org/x/sys/unix"

// swapNames exchanges two paths atomically.
func swapNames(a, b string) error { return unix.RenamexNp(a, b, unix.RENAME_SWAP) }
