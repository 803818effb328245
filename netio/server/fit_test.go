package server

import (
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/storage/snapshot"
)

// leaveGoAlone keeps servers with a small limit from bounding this whole process, until the function
// that it returns is called.
func leaveGoAlone() func() {
	before := debug.SetMemoryLimit(1 << 40)
	return func() { debug.SetMemoryLimit(before) }
}

// putKeys puts a hundred new keys of some hundred bytes each.
func putKeys(t *testing.T, client *clientv3.Client, prefix string, batch int) error {
	var puts []clientv3.Op
	for i := range 100 {
		puts = append(puts, clientv3.OpPut(fmt.Sprintf("%s/%04d/%02d", prefix, batch, i), strings.Repeat("v", 300)))
	}
	_, err := client.Txn(bounded(t)).Then(puts...).Commit()
	return err
}

func fillKeys(t *testing.T, client *clientv3.Client, prefix string, batches int) {
	t.Helper()
	for b := range batches {
		if err := putKeys(t, client, prefix, b); err != nil {
			t.Fatal(err)
		}
	}
}

// await waits until something is so.
func await(t *testing.T, what string, is func() bool) {
	t.Helper()
	if !processtest.Poll(suite.Timeout(), 5*time.Millisecond, is) {
		t.Fatalf("there is no %s", what)
	}
}

// takeSnapshot has a member take a snapshot, and waits for it.
func takeSnapshot(t *testing.T, s *Server, client *clientv3.Client) {
	t.Helper()
	if _, err := client.Defragment(bounded(t), s.ClientAddr().String()); err != nil {
		t.Fatal(err)
	}
	await(t, "snapshot", func() bool {
		all, err := snapshot.List(s.instance().dir.Snapshots())
		return err == nil && len(all) > 0 &&
			s.instance().driver.Status().SnapshotIndex == all[0].Index
	})
}

// A start is refused for what the log or the state take, and leaves all as it was.
func TestStart_IsRefusedForWhatItTakes(t *testing.T) {
	defer leaveGoAlone()()
	c := loopback(t)
	for _, what := range []string{"its WAL needs more than", "its keys and their history"} {
		s := start(t, c)
		if client := dial(t, s); strings.Contains(what, "WAL") {
			fillKeys(t, client, "a", 80)
		} else {
			takeSnapshot(t, s, client)
		}
		if err := s.Close(bounded(t)); err != nil {
			t.Fatal(err)
		}
		small := c
		small.MemoryLimit = 2 * mb
		_, err := Start(small)
		if !errors.Is(err, ErrMemory) || !strings.Contains(err.Error(), what) || !strings.Contains(err.Error(), "is limited to 2 MiB (--memory-limit)") {
			t.Errorf("a start with 2 MiB: error %v", err)
		}
	}
	c.MemoryLimit = 200 * mb
	if got, err := dial(t, start(t, c)).Get(bounded(t), "", clientv3.WithPrefix(), clientv3.WithCountOnly()); err != nil || got.Count != 8000 {
		t.Errorf("with 200 MiB there are %v, error %v", got, err)
	}
}

// A snapshot has much history with small values, all of them whole. These leave the memory as it is
// loaded, so it is no reason to refuse the start, nor for an alarm.
func TestStart_IsNotRefusedForHistoryThatLeavesTheMemory(t *testing.T) {
	suite.Long(t, suite.RealTime)
	defer leaveGoAlone()()
	c := loopback(t)
	c.MemoryBudget = -1
	s := start(t, c)
	client := dial(t, s)
	var puts []clientv3.Op
	for i := range 100 {
		puts = append(puts, clientv3.OpPut(fmt.Sprint(i), strings.Repeat("v", 225)))
	}
	for range 1500 {
		if _, err := client.Txn(bounded(t)).Then(puts...).Commit(); err != nil {
			t.Fatal(err)
		}
	}
	takeSnapshot(t, s, client)
	if err := s.Close(bounded(t)); err != nil {
		t.Fatal(err)
	}
	c.MemoryBudget, c.MemoryLimit = 2*mb, 44*mb // the snapshot has 38 MiB
	s = start(t, c)
	client = dial(t, s)
	// A member ends its own alarm once it knows that it has room.
	alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE, MemberID: uint64(s.instance().self)}
	if _, err := s.instance().driver.Propose(bounded(t), &pb.InternalRaftRequest{Alarm: alarm}); err != nil {
		t.Fatal(err)
	}
	await(t, "room", func() bool {
		_, err := client.Put(bounded(t), "new", "v")
		return err == nil
	})
}
