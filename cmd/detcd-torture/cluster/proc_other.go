//go:build !linux

package cluster

func memoryOf(int) (current, peak int64) { return 0, 0 }
