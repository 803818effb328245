package e2e

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// mountSmall mounts a file system of the size given, in bytes, in memory. Only root can.
func mountSmall(t *testing.T, size int) (dir string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount a small file system")
	}
	dir = t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d", size)); err != nil {
		t.Skipf("can't mount a small file system: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// fill takes all that is free on the file system of dir and returns a function that gives it back.
func fill(t *testing.T, dir string) (empty func()) {
	t.Helper()
	path := filepath.Join(dir, "ballast")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 1<<20); len(block) >= 4096; {
		if _, err := f.Write(block); errors.Is(err, syscall.ENOSPC) {
			block = block[:len(block)/2]
		} else if err != nil {
			t.Fatal(err)
		}
	}
	return func() {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitRoom waits until a cluster stores again.
func awaitRoom(t *testing.T, c *cluster) {
	t.Helper()
	client := newClient(t, c.members...)
	eventually(t, "there is room again", func() error {
		_, err := client.Put(t.Context(), "room", "")
		return err
	})
}

const smallDisk = 320 << 20

// putUntil puts large values until stop says so, and returns those acknowledged.
func putUntil(t *testing.T, c *cluster, prefix string, stop func() bool) map[string]string {
	t.Helper()
	client := newClient(t, c.members...)
	acked := map[string]string{}
	const valueBytes = 512 << 10
	for i := 0; !stop(); i++ {
		if i*valueBytes > 2*smallDisk {
			t.Fatal("twice as much as the disk holds was written, and nothing happened")
		}
		// The same keys again and again: what grows is the log, not the answer of the checks below.
		key, value := fmt.Sprintf("%s/%02d", prefix, i%16), fmt.Sprintf("%06d %s", i, strings.Repeat("x", valueBytes))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		_, err := client.Put(ctx, key, value)
		cancel()
		if err == nil {
			acked[key] = value
		} else {
			// It may have been written or not, so nothing is known of this key any more.
			delete(acked, key)
			time.Sleep(20 * time.Millisecond)
		}
	}
	return acked
}

// noticed says whether a member has found its disk full: in time, so that it refuses to store more, or
// as it had to write.
func noticed(m *member) func() bool {
	return func() bool {
		text := m.logText()
		return ended(m)() || strings.Contains(text, "disk space, and raised the NOSPACE alarm") ||
			strings.Contains(text, `"cause":"disk_full"`)
	}
}

func ended(m *member) func() bool {
	return func() bool { return !m.process.IsRunning() }
}

// The first member to fill up takes no entries. It must take them again once a quorum needs it.
func TestDiskFull_EqualDisksFillTogether(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	disks := []string{mountSmall(t, smallDisk), mountSmall(t, smallDisk), mountSmall(t, smallDisk)}
	c := newCluster(t, 3)
	for i, m := range c.members {
		m.dir = filepath.Join(disks[i], "data")
		m.flags = append(m.flags, "--data-dir", m.dir)
		m.start()
	}
	c.awaitServing()
	client := newClient(t, c.members...)
	value := make([]byte, 256<<10)
	var err error
	for i := 0; !errors.Is(err, rpctypes.ErrNoSpace); i++ {
		if i*len(value) > 2*smallDisk {
			t.Fatalf("the disks cannot hold what was written, but the last error is %v", err)
		}
		rand.Read(value)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		_, err = client.Put(ctx, fmt.Sprint("large/", i), string(value))
		cancel()
		time.Sleep(10 * time.Millisecond)
	}
	eventually(t, "the keys are deleted and compacted", func() error {
		r, err := client.Delete(t.Context(), "large/", clientv3.WithPrefix())
		if err == nil {
			_, err = client.Compact(t.Context(), r.Header.Revision)
		}
		if errors.Is(err, rpctypes.ErrCompacted) {
			return nil
		}
		return err
	})
	awaitRoom(t, c)
	equalMembers(t, c, putSome(t, c, "after", 20))
}

func TestDiskFull_SaysSoAndLosesNothing(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for _, members := range []int{1, 3} {
		t.Run(fmt.Sprintf("%d members", members), func(t *testing.T) {
			small := mountSmall(t, smallDisk)
			c := newCluster(t, members)
			m := c.members[0]
			m.dir = filepath.Join(small, "data")
			m.flags = append(m.flags, "--data-dir", m.dir)
			for _, m := range c.members {
				m.start()
			}
			c.awaitServing()
			acked := putSome(t, c, "before", 20)
			empty := fill(t, small)
			maps.Copy(acked, putUntil(t, c, "full", noticed(m)))
			if ended(m)() {
				if code := m.awaitExit(suite.Timeout()).ExitCode(); code == 0 {
					t.Error("it ended with exit code 0")
				}
				if text := m.logText(); !strings.Contains(text, "no space left on device") {
					t.Errorf("its log does not say why it ended:\n%s", m.logTail())
				}
				if members > 1 { // the others go on
					maps.Copy(acked, putSome(t, c, "without", 20))
				}
				empty()
				m.start()
				m.awaitServing()
			} else {
				if members > 1 { // the others take new keys
					maps.Copy(acked, putSome(t, c, "without", 20))
				}
				empty()
			}
			awaitRoom(t, c)
			maps.Copy(acked, putSome(t, c, "after", 20))
			equalMembers(t, c, acked)
		})
	}
}
