package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/world"
)

// Date implements port.WallClock.
func (s *testMember) Date() time.Time { return time.Unix(3600, int64(s.c.now())) }

// pastConfig has a snapshot every few entries, and small segments.
func pastConfig(keep core.Retained) func(*core.Config) {
	return func(c *core.Config) {
		c.RetainLog, c.SnapshotEntries, c.SegmentBytes, c.RetainBytes, c.CatchUpEntries, c.CatchUpBytes = keep, 12, 4096, 1, 2, 1
	}
}

func putValue(key, value string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}}
}

// putK gives the key k a value, and returns the revision of that.
func (s *testMember) putK(value string) int64 {
	s.c.t.Helper()
	return s.apply(putValue("k", value)).Response.(*pb.PutResponse).GetHeader().GetRevision()
}

func flipByte(t *testing.T, d *world.Disk, name string, at int64) {
	t.Helper()
	f, err := d.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, at); err != nil {
		t.Fatal(err)
	}
	b[0]++
	if _, err := f.WriteAt(b, at); err != nil {
		t.Fatal(err)
	}
}

// A follower that lags is sent a snapshot where that is cheaper, however much of the past is kept.
func TestPast_IsNotForFollowers(t *testing.T) {
	c := newCluster(t, 1, pastConfig(core.Retained{Bytes: 1 << 30}))
	l := c.elect(1)
	for i := range 200 {
		l.apply(putValue("k", strings.Repeat("v", 100)+fmt.Sprint(i)))
	}
	c.run(3 * time.Second)
	first, _ := l.member.log.Storage().FirstIndex()
	if begins := l.member.log.Segments()[0].Before; begins != 0 || first < 50 {
		t.Errorf("the log begins after entry %d, and followers are sent entries from %d on", begins, first)
	}
}
