package capacity

import (
	"os"
	"testing"
	"testing/fstest"
)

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
		files := fstest.MapFS{}
		for name, text := range c.files {
			files[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if err := os.CopyFS(root, files); err != nil {
			t.Fatal(err)
		}
		if most, high := cgroupLimits(root); most != c.most || high != c.high {
			t.Errorf("%s: %d and %d, want %d and %d", name, most, high, c.most, c.high)
		}
	}
}

func TestBounds_WhoseLimitCounts(t *testing.T) {
	const none = unbounded
	for _, c := range []struct {
		asked       int64
		around      systemLimits
		limit, hard int64
		by          string
	}{
		{5, systemLimits{3, 3, 9}, 5, 5, "--memory-limit"},
		{-1, systemLimits{3, 3, 9}, none, none, ""},
		{0, systemLimits{none, none, 9}, none, none, "container memory limit"},
		{0, systemLimits{3, none, 0}, 3, 3, "container memory limit"},
		{0, systemLimits{none, 2, 9}, 2, none, "container memory limit, memory.high"},
		{0, systemLimits{20, none, 9}, 9, 20, "total system memory"},
	} {
		if b := c.around.effective(c.asked); b.Bytes != c.limit || b.hard.Bytes != c.hard || b.By != c.by {
			t.Errorf("asked for %d in %+v: %+v", c.asked, c.around, b)
		}
	}
}
