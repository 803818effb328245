//go:build !linux

package listen

func limitUnsent(int) {}
