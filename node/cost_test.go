//go:build !race

package node

import (
	"runtime"
	"testing"

	"github.com/detcd/detcd/node/core"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// How often a put allocates in all members together is bounded here, in figures that are the same on every machine. The little world around the members has a part in
// them. Whoever makes a put dearer raises a bound, and says why. (The race detector has pools forget at random. So this test is not built with it.)
func TestCost_Puts(t *testing.T) {
	for _, c := range []struct {
		name              string
		members, together int
		most              float64
	}{
		{"one by one, one member", 1, 1, 85},
		{"a hundred together, one member", 1, 100, 6.2},
		{"one by one, three members", 3, 1, 267},
		{"a hundred together, three members", 3, 100, 8.5},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newCluster(t, c.members, func(c *core.Config) { c.SegmentBytes = 64 << 10 }) // the disk in memory copies a file for each sync
			for _, s := range w.members {
				s.deaf = true
			}
			l := w.leader()
			key, value := []byte("/registry/pods/default/0123456789012"), make([]byte, 256)
			puts := func(n int) {
				for ; n > 0; n -= c.together {
					answered := 0
					l.turn(func() {
						for range c.together {
							l.member.Propose(core.Priority{}, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: key, Value: value}}, func(_ core.Applied, err error) {
								if err != nil {
									t.Error(err)
								}
								answered++
							})
						}
					})
					w.until("the puts are applied", func() bool { return answered == c.together })
				}
			}
			n := 1000 * min(c.together, 5)
			puts(n)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			puts(n)
			runtime.ReadMemStats(&after)
			each := float64(after.Mallocs-before.Mallocs) / float64(n)
			t.Logf("%.2f allocations a put", each)
			if each > c.most {
				t.Errorf("a put allocates %.2f times; at most %v times are allowed", each, c.most)
			}
		})
	}
}
