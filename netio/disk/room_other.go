//go:build !linux && !darwin

package disk

import "errors"

// freeBytes is not known on this system. Any disk counts as one with enough room.
func freeBytes(string) (int64, error) {
	return 0, errors.New("not supported on this system")
}
