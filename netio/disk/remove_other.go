//go:build !linux

package disk

import "os"

// openForRemoval opens nothing: elsewhere than on Linux a file that was removed goes at once.
func openForRemoval(string) (*os.File, int64) { return nil, 0 }

func isLastReference(*os.File) bool { return false }
