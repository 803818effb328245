//go:build !linux

package disk

import "errors"

func identifyDir(string) (string, error) { return "", errors.ErrUnsupported }
