//go:build !linux

package transport

import "net"

// tune leaves the kernel's settings alone.
func tune(net.Conn) {}

// awaitSent returns at once, as the unsent data has no limit.
func awaitSent(net.Conn) error { return nil }
