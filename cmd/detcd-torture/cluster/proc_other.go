//go:build !linux

package cluster

import "net"

func memoryOf(int) (current, peak int64) { return 0, 0 }

// dialerOf works only on Linux. Elsewhere a partition blocks only a member's incoming connections.
func dialerOf(net.Conn, []*Member) *Member { return nil }
