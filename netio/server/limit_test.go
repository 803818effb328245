package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// writeBelow writes files, each in one step.
func writeBelow(t *testing.T, root string, files map[string]string) {
	t.Helper()
	for file, text := range files {
		path := filepath.Join(root, file)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700),
			os.WriteFile(path+".new", []byte(text), 0o600), os.Rename(path+".new", path))
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestGroupLimits_AreTheLeastOfAllGroupsAbove(t *testing.T) {
	const none = "9223372036854771712\n"
	for name, c := range map[string]struct {
		files      map[string]string
		most, high int64
	}{
		"none": {nil, unbounded, unbounded},
		"version 2, as in a container": {map[string]string{
			"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "1000000\n",
		}, 1000000, unbounded},
		"version 2, of a group above": {map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "max\n", "sys/fs/cgroup/a/memory.max": "2000\n",
		}, 2000, unbounded},
		"version 2, that slows the group down first": {map[string]string{
			"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/memory.max": "2000\n", "sys/fs/cgroup/a/memory.high": "1500\n",
		}, 2000, 1500},
		"version 1 with controllers that are mounted together": {map[string]string{
			"proc/self/cgroup": "4:cpu,memory:/x\n", "sys/fs/cgroup/memory/x/memory.limit_in_bytes": "3000\n",
		}, 3000, unbounded},
		"version 1": {map[string]string{
			"proc/self/cgroup": "5:cpu,cpuacct:/x\n4:memory:/a\n", "sys/fs/cgroup/memory/a/memory.limit_in_bytes": "3000\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": none,
		}, 3000, unbounded},
		"version 1, of a group above that can't be seen": {map[string]string{
			"proc/self/cgroup": "4:memory:/task/a\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": none,
			"sys/fs/cgroup/memory/memory.stat": "cache 5\nhierarchical_memory_limit 4000\nhierarchical_memsw_limit 7\n",
		}, 4000, unbounded},
		"version 1 without a limit": {map[string]string{
			"proc/self/cgroup": "4:memory:/a\n", "sys/fs/cgroup/memory/a/memory.limit_in_bytes": none,
		}, unbounded, unbounded},
	} {
		root := t.TempDir()
		writeBelow(t, root, c.files)
		if most, high := groupLimits(root); most != c.most || high != c.high {
			t.Errorf("%s: %d and %d, want %d and %d", name, most, high, c.most, c.high)
		}
	}
}

func TestBounds_WhoseLimitCounts(t *testing.T) {
	const none = unbounded
	for _, c := range []struct {
		asked       int64
		around      surroundings
		limit, hard int64
		by          string
	}{
		{5, surroundings{3, 3, 2, 9}, 5, 5, "--memory-limit"},
		{-1, surroundings{3, 3, 2, 9}, none, none, ""},
		{0, surroundings{none, none, none, 9}, none, none, "the limit of its container"},
		{0, surroundings{3, none, none, 0}, 3, 3, "the limit of its container"},
		{0, surroundings{3, none, 2, 9}, 2, 3, "GOMEMLIMIT"},
		{0, surroundings{none, 2, 3, 9}, 2, none, "the limit of its container, memory.high"},
		{0, surroundings{20, none, none, 9}, 9, 20, "all that the machine has"},
	} {
		if b := c.around.bounds(c.asked); b.Bytes != c.limit || b.hard.Bytes != c.hard || b.By != c.by {
			t.Errorf("asked for %d in %+v: %+v", c.asked, c.around, b)
		}
	}
}

// A container gets a limit, and then a larger one, while its member runs.
func TestLimit_IsFollowedWhileTheMemberRuns(t *testing.T) {
	if goLimit() != unbounded {
		t.Skip("GOMEMLIMIT is set")
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(unbounded))
	root := t.TempDir()
	limit := func(bytes any) {
		writeBelow(t, root, map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": fmt.Sprint(bytes)})
	}
	limit("max")
	groupRoot = root
	defer func() { groupRoot = "/" }()
	s := start(t, loopback(t))
	client := dial(t, s)
	fillKeys(t, client, "a", 100)

	limit(500 * mb)
	await(t, "limit for Go", func() bool { return debug.SetMemoryLimit(-1) == 450*mb })
	if s.memory.Take(400 * mb) {
		t.Error("an answer of 400 MiB is granted")
	}
	debug.SetMemoryLimit(1 << 40) // from here on Go is left alone: this process has more than the member

	limit(4 * mb)
	await(t, "alarm", func() bool {
		_, err := client.Put(bounded(t), fmt.Sprint("k", s.driver.Status().Applied), "")
		return errors.Is(err, rpctypes.ErrNoSpace)
	})
	// Half of the limit is the budget, so a compaction has small values leave the memory.
	before := s.driver.Status().Memory
	if got, err := client.Get(bounded(t), "none"); err != nil {
		t.Fatal(err)
	} else if _, err := client.Compact(bounded(t), got.Header.Revision); err != nil {
		t.Fatal(err)
	}
	await(t, "smaller state", func() bool { return s.driver.Status().Memory < before*9/10 })

	limit(1024 * mb)
	await(t, "room again", func() bool {
		_, err := client.Put(bounded(t), "new", "")
		return err == nil
	})
}
