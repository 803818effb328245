//go:build !linux

package cluster

import "net"

func memoryOf(int) (current, peak int64) { return 0, 0 }

// dialerOf can't tell here. So only the connections to a member are cut, and not those from it.
func dialerOf(net.Conn, []*Member) *Member { return nil }
