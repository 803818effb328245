//go:build !linux && !darwin

package disk

import "errors"

// freeBytes is not supported on this system, so no disk counts as full.
func freeBytes(string) (int64, error) {
	return 0, errors.New("not supported on this system")
}
