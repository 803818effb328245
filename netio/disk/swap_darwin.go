package disk

import "golang.org/x/sys/unix"

// swapNames is os.Rename both ways at once.
func swapNames(a, b string) error { return unix.RenamexNp(a, b, unix.RENAME_SWAP) }
