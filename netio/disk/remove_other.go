//go:build !linux

package disk

import "os"

// openForRemoval returns nil: outside Linux, a removed file is freed at once.
func openForRemoval(string) (*os.File, int64) { return nil, 0 }

func isLastReference(*os.File) bool { return false }
