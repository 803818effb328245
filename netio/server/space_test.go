package server

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"
	"testing/fstest"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/server/capacity"
)

const mb = 1 << 20

// A member that is filled refuses puts while it can still start again, takes deletions, and serves
// puts once there is room.
func TestSpace_AMemberThatIsFilledCanStartAgain(t *testing.T) {
	suite.Long(t, suite.RealTime)
	defer leaveGoAlone()()
	c := loopback(t)
	c.MemoryLimit, c.QuotaBytes = 32*mb, -1
	s := start(t, c)
	client := dial(t, s)
	var err error
	for i := 0; err == nil; i++ {
		if i > 1000 {
			t.Fatal("it takes whatever comes")
		}
		err = putKeys(t, client, "k", i)
	}
	if !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Fatal(err)
	}
	if err := s.Close(bounded(t)); err != nil {
		t.Fatal(err)
	}
	s = start(t, c)
	client = dial(t, s)
	if _, err := client.Put(bounded(t), "k", ""); !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Errorf("a put after a restart: error %v", err)
	}
	deleted, err := client.Delete(bounded(t), "", clientv3.WithPrefix())
	if err == nil {
		_, err = client.Compact(bounded(t), deleted.Header.Revision)
	}
	if err != nil {
		t.Fatal(err)
	}
	await(t, "room again", func() bool {
		_, err := client.Put(bounded(t), "k", "")
		return err == nil
	})
}

// A container gets a limit, and then a larger one, while its member runs.
func TestLimit_IsFollowedWhileTheMemberRuns(t *testing.T) {
	suite.Long(t, suite.RealTime)
	if os.Getenv("GOMEMLIMIT") != "" {
		t.Skip("GOMEMLIMIT is set")
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	root := t.TempDir()
	files := fstest.MapFS{"proc/self/cgroup": {Data: []byte("0::/\n")}, "sys/fs/cgroup/memory.max": {}}
	if err := os.CopyFS(root, files); err != nil {
		t.Fatal(err)
	}
	limit := func(bytes any) { // in one step
		path := filepath.Join(root, "sys/fs/cgroup/memory.max")
		err := os.WriteFile(path+".new", fmt.Append(nil, bytes), 0o600)
		if err = errors.Join(err, os.Rename(path+".new", path)); err != nil {
			t.Fatal(err)
		}
	}
	capacity.CgroupRoot = root
	defer func() { capacity.CgroupRoot = "/" }()
	s := start(t, loopback(t))
	client := dial(t, s)
	fillKeys(t, client, "a", 100)

	limit(500 * mb)
	await(t, "limit for Go", func() bool { return debug.SetMemoryLimit(-1) == 450*mb })
	if s.instance().memory.Fits(2 * 400 * mb) {
		t.Error("an answer of 400 MiB is granted")
	}
	debug.SetMemoryLimit(1 << 40) // from here on Go is left alone: this process has more than the member

	limit(4 * mb)
	await(t, "alarm", func() bool {
		_, err := client.Put(bounded(t), fmt.Sprint("k", s.instance().driver.Status().Applied), "")
		return errors.Is(err, rpctypes.ErrNoSpace)
	})
	// Half of the limit is the budget, so a compaction has small values leave the memory.
	before := s.instance().driver.Status().Memory
	if got, err := client.Get(bounded(t), "none"); err != nil {
		t.Fatal(err)
	} else if _, err := client.Compact(bounded(t), got.Header.Revision); err != nil {
		t.Fatal(err)
	}
	await(t, "smaller state", func() bool { return s.instance().driver.Status().Memory < before*9/10 })

	limit(1024 * mb)
	await(t, "room again", func() bool {
		_, err := client.Put(bounded(t), "new", "")
		return err == nil
	})
}
