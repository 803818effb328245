//go:build !linux && !darwin

package disk

import "os"

// unlinked returns false: this system does not remove open files.
func unlinked(*os.File) bool { return false }

// openAt is not supported on this system.
func openAt(*os.File, string) (*os.File, error) { return nil, ErrFilesMissing }
