//go:build !linux

package disk

import (
	"errors"
	"os"
)

// createUnnamed is supported only on Linux.
func createUnnamed(string) (*os.File, error) { return nil, errors.ErrUnsupported }

// preallocate only sets the size; blocks are reserved by the writes.
func preallocate(f *os.File, size int64) error { return f.Truncate(size) }

// uncache does nothing: a read may come from memory.
func uncache(*os.File, int64, int64) {}

// syncData calls File.Sync, which on macOS also flushes the drive's cache (F_FULLFSYNC).
func syncData(f *os.File) error { return f.Sync() }
