package e2e

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// The store has 200 values of 1 MB. Each process is told that it has 128 MiB, and must stay below
// the size of the values, its own code included.
const (
	manyValues, valueBytes = 200, 1_000_000
	littleMemory           = 128 << 20
	peakMost               = 180_000_000
)

// peakOf is the most memory that a process has had, in bytes; 0: it has ended.
func peakOf(pid int) (bytes int64) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if _, line, found := strings.Cut(string(status), "VmHWM:"); found {
		_, _ = fmt.Sscan(line, &bytes)
	}
	return bytes << 10
}

func runsInLittle(t *testing.T, tool string, args ...string) {
	t.Helper()
	runsWithin(t, littleMemory, peakMost, tool, args...)
}

// runsWithin runs a tool that is told a limit, and may take most bytes. The system's own account of
// a child's peak begins with that of its parent, so it looks while the tool runs.
func runsWithin(t *testing.T, limit, most int64, tool string, args ...string) {
	t.Helper()
	var out bytes.Buffer
	cmd := exec.Command(tool, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(),
		fmt.Sprint("GOMEMLIMIT=", limit)), &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- cmd.Wait() }()
	for peak := int64(0); ; {
		select {
		case <-time.After(2 * time.Millisecond):
			peak = max(peak, peakOf(cmd.Process.Pid))
		case err := <-ended:
			if err != nil {
				t.Fatalf("%v: %v\n%s", args, err, &out)
			}
			if t.Logf("%v: %d MB", args[:2], peak/1e6); peak == 0 || peak > most {
				t.Errorf("%v has taken %d MB", args, peak/1e6)
			}
			return
		}
	}
}

// logPuts appends puts of all keys to the log of an etcd, as if it had been killed before its database
// had them.
func logPuts(t *testing.T, dir string, value []byte) {
	t.Helper()
	w, err := wal.Open(zap.NewNop(), filepath.Join(dir, "member", "wal"), &walpb.Snapshot{})
	if err != nil {
		t.Fatal(err)
	}
	_, hard, _, err := w.ReadAll()
	for i := 0; i < manyValues && err == nil; i++ {
		e := &raftpb.Entry{Index: new(uint64(i + 2)), Term: hard.Term}
		e.Data, err = proto.Marshal(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Append(nil, "k/", i), Value: value}})
		err = errors.Join(err, w.Save(hard, []*raftpb.Entry{e}))
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
}

// A store that is larger than memory goes through each tool that makes a data directory. No tool takes
// as much memory as the values have, nor do the first two starts after it, and no alarm comes.
func TestTools_WorkOnAStoreLargerThanMemory(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	utl, work := ownUtl(t), t.TempDir()
	m := startCluster(t, 1, "--retain-log=1GiB").members[0]
	value := make([]byte, valueBytes)
	for i, client := 0, newClient(t, m); i < manyValues; i++ {
		_, _ = rand.Read(value) // never fails
		put(t, client, fmt.Sprint("k/", i), string(value))
	}
	backup, made, theirs := filepath.Join(work, "backup"), filepath.Join(work, "made"), filepath.Join(work, "etcd")
	runs(t, etcdctlBinary, "--endpoints", m.client, "snapshot", "save", backup)
	m.kill()
	flags := m.flags
	starts := func(dir string, more ...string) {
		t.Helper()
		m.flags = slices.Concat(flags, []string{"--data-dir", dir, fmt.Sprint("--memory-limit=", littleMemory)}, more)
		for range 2 {
			m.start()
			m.awaitServing()
			client := newClient(t, m)
			got, err := client.Get(t.Context(), fmt.Sprint("k/", manyValues-1))
			if err != nil || got.Count != 1 || !bytes.Equal(got.Kvs[0].Value, value) {
				t.Fatalf("the last value is not there: error %v", err)
			}
			// The member looks for space ten times a second.
			for i := range 5 {
				time.Sleep(50 * time.Millisecond)
				put(t, client, fmt.Sprint("new", i), "")
			}
			if _, err := client.Delete(t.Context(), "new", clientv3.WithPrefix()); err != nil {
				t.Fatal(err)
			}
			if peak := peakOf(m.process.Process().Pid); peak > peakMost {
				t.Errorf("a start has taken %d MB", peak/1e6)
			}
			m.kill()
		}
		if err := os.RemoveAll(made); err != nil {
			t.Fatal(err)
		}
	}
	restore := []string{
		"snapshot", "restore", backup, "--data-dir", made, "--name", m.name,
		"--initial-cluster", m.name + "=" + m.peerURL(), "--initial-advertise-peer-urls", m.peerURL(),
	}
	for _, command := range [][]string{
		restore,
		slices.Concat(restore, []string{"--bump-revision=1000", "--mark-compacted"}),
		{"restore", "--from", m.dir, "--data-dir", made, "--to-revision", fmt.Sprint(manyValues + 1)},
	} {
		runsInLittle(t, utl, command...)
		starts(made)
	}
	runsInLittle(t, utl, "export", "--data-dir", m.dir, "--to", theirs)
	logPuts(t, theirs, value)
	runsInLittle(t, utl, "import", "--from", theirs, "--data-dir", made)
	starts(made)
	runsInLittle(t, utl, "recover", "--data-dir", m.dir)
	starts(m.dir, "--force-new-cluster")
}
