package call_test

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// The first update for which there is no room raises the alarm, and goes on.
func TestRoom_UpdatesGoOnWithTheQuotaUsedUp(t *testing.T) {
	c := newCluster(t, 1)
	g, m := newAdmitter(), c.members[0]
	c.append(putKey("large", strings.Repeat("l", 100_000)))
	c.append(putKey("node", "n"))
	c.settle()
	g.Limits.QuotaBytes, _ = c.view().Sizes()
	update := unaryAt(&call.Put, &pb.PutRequest{Key: []byte("node"), Value: make([]byte, 10)})
	before := len(c.log)
	for i, want := range []int{2, 3} { // the alarm, too; and the update alone
		if err := update(g, m, call.Caller{}); err != nil || len(c.log) != before+want {
			t.Errorf("update %d: error %v; the log is %v", i, err, c.log[before:])
		}
	}
	before = len(c.log)
	if err := unaryAt(&call.Put, &pb.PutRequest{Key: []byte("new")})(g, m, call.Caller{}); err != rpctypes.ErrGRPCNoSpace || len(c.log) != before {
		t.Errorf("a new key: error %v; the log is %v", err, c.log[before:])
	}
}

// A member that does not know yet that a compaction has made room asks before it refuses.
func TestRoom_AMemberThatLagsAsksBeforeItRefuses(t *testing.T) {
	c := newCluster(t, 1)
	g, m := newAdmitter(), c.members[0]
	c.append(putKey("large", strings.Repeat("l", 100_000)))
	c.append(putKey("node", strings.Repeat("n", 5000)))
	c.settle()
	g.Limits.QuotaBytes, _ = c.view().Sizes()
	update := unaryAt(&call.Put, &pb.PutRequest{Key: []byte("node"), Value: make([]byte, 5000)})
	for range 10 {
		_ = update(g, m, call.Caller{})
	}
	if err := update(g, m, call.Caller{}); err != rpctypes.ErrGRPCNoSpace {
		t.Fatalf("an update with the reserve used up: error %v", err)
	}
	c.append(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: c.view().Revision()}}) // nobody has applied it yet
	if err := update(g, m, call.Caller{}); err != nil {
		t.Errorf("an update behind a compaction: error %v", err)
	}
}

// A lagging member's format says nothing about the cluster's, whose alarm may have a reserve.
func TestRoom_AMemberBehindTheFormatRaiseLinearizesBeforeItRefuses(t *testing.T) {
	c := newCluster(t, 1)
	m := c.members[0]
	m.short = true
	c.append(putKey("node", "n"))
	c.append(statemachine.RaiseNoSpace(uint64(m.id), format.Reserve, 1000))
	raised := m.machine
	m.machine = statemachine.New()
	applyAt(m.machine, 0, putKey("other", "o")) // in place of the format raise
	m.publish(true)
	m.readFate = func(*pb.InternalRaftRequest) fate { // the member catches up
		m.machine = raised
		return applied
	}
	update := unaryAt(&call.Put, &pb.PutRequest{Key: []byte("node"), Value: []byte("m")})
	if err := update(newAdmitter(), m, call.Caller{}); err != nil {
		t.Errorf("an update within the reserve: error %v", err)
	}
}
