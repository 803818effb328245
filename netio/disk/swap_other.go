//go:build !linux && !darwin

package disk

import "errors"

func swapNames(string, string) error { return errors.ErrUnsupported }
