//go:build !linux && !darwin

package disk

import "os"

// unlinked is not known on this system, which removes no file that is open.
func unlinked(*os.File) bool { return false }

// openAt is not known on this system.
func openAt(*os.File, string) (*os.File, error) { return nil, ErrAstray }
