package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk/disktest"
	"github.com/detcd/detcd/node/storage/wal"
)

// putSome puts n keys one after the other, each synced by itself, and returns them.
func putSome(t *testing.T, c *cluster, prefix string, n int) map[string]string {
	t.Helper()
	client := newClient(t, c.members...)
	acked := map[string]string{}
	for i := range n {
		key, value := fmt.Sprintf("%s/%04d", prefix, i), fmt.Sprintf("value of %d", i)
		put(t, client, key, value)
		acked[key] = value
	}
	return acked
}

// refuses starts a member and checks that it ends by itself, with an exit code and with the words given in its log.
func refuses(t *testing.T, m *member, words ...string) {
	t.Helper()
	skip := len(m.logText())
	m.start()
	state := m.awaitExit(suite.Timeout())
	if state.ExitCode() == 0 {
		t.Errorf("%s ended with exit code 0", m.name)
	}
	said := m.logText()[min(skip, len(m.logText())):]
	for _, word := range words {
		if !regexp.MustCompile(word).MatchString(said) {
			t.Errorf("%s does not say %q but\n%s", m.name, word, said)
		}
	}
}

// flip inverts one bit of a file.
func flip(t *testing.T, path string, offset int64) {
	t.Helper()
	if err := tryFlip(path, offset); err != nil {
		t.Fatal(err)
	}
}

// tryFlip is flip for a file that may be gone.
func tryFlip(path string, offset int64) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, offset); err != nil {
		return err
	}
	_, err = f.WriteAt([]byte{b[0] ^ 0x10}, offset)
	return err
}

// find returns the file below dir and the offset in it that hold a text.
func find(t *testing.T, dir, text string) (path string, offset int64) {
	t.Helper()
	for name := range disktest.Tree(t, dir) {
		data, _ := os.ReadFile(name) // a directory has none
		if i := bytes.Index(data, []byte(text)); i >= 0 {
			return name, int64(i)
		}
	}
	t.Fatalf("%q is in no file below %s", text, dir)
	return "", 0
}

func TestWALByteChanged_RefusesToStartAndLosesNothing(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 1)
	m := c.members[0]
	acked := putSome(t, c, "wal", 100)
	m.kill()
	path, offset := find(t, filepath.Join(m.dir, "member", "wal"), "wal/0050")
	flip(t, path, offset)
	if stockEtcd {
		refuses(t, m)
	} else {
		before := disktest.Tree(t, filepath.Join(m.dir, "member"))
		refuses(t, m, regexp.QuoteMeta(filepath.Base(path)), `offset \d+`, "(?i)corrupt")
		disktest.SameTree(t, before, disktest.Tree(t, filepath.Join(m.dir, "member")))
	}
	flip(t, path, offset)
	m.start()
	m.awaitServing()
	equalMembers(t, c, acked)
}

func TestSnapshotByteChanged_RefusesToStartAndLosesNothing(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 1, "--snapshot-count", "100", "--snapshot-catchup-entries", "10")
	m := c.members[0]
	acked := putSome(t, c, "snapshot", 350)
	var files []string
	eventually(t, "there is a snapshot", func() (err error) {
		files, err = filepath.Glob(filepath.Join(m.dir, "member", "snapshot", "*.snap"))
		if err == nil && len(files) == 0 {
			err = fmt.Errorf("the directory holds %v", disktest.Tree(t, filepath.Join(m.dir, "member", "snapshot")))
		}
		return err
	})
	m.kill()
	files, err := filepath.Glob(filepath.Join(m.dir, "member", "snapshot", "*.snap"))
	if err != nil || len(files) == 0 {
		t.Fatalf("snapshots: %v, %v", files, err)
	}
	for _, path := range files {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		flip(t, path, info.Size()/2)
		defer flip(t, path, info.Size()/2)
	}
	refuses(t, m, `\.snap`, `offset \d+`, "(?i)corrupt")
	for _, path := range files {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatalf("the damaged snapshot is gone: %v", err)
		}
		flip(t, path, info.Size()/2)
		defer flip(t, path, info.Size()/2)
	}
	m.start()
	m.awaitServing()
	equalMembers(t, c, acked)
}

// writeBeforePowerLoss starts a single member, and kills it after a write of the key "last". It
// leaves neither a watermark that covers that write, nor a later record. It returns the earlier
// writes, and where the value is in the WAL.
func writeBeforePowerLoss(t *testing.T, c *cluster, isEtcd bool, value string) (
	earlier map[string]string, path string, offset int64,
) {
	t.Helper()
	m := c.members[0]
	earlier = putSome(t, c.startAll(), "first", 1)
	watermark := filepath.Join(m.dir, "member", "snapshot", wal.WatermarkName)
	var before []byte
	if !isEtcd {
		before = must[[]byte](t)(os.ReadFile(watermark))
	}
	put(t, newClient(t, m), "last", value)
	m.kill()
	if !isEtcd {
		noError(t, os.WriteFile(watermark, before, 0o600))
	}
	path, offset = find(t, filepath.Join(m.dir, "member", "wal"), value)
	return earlier, path, offset
}

// A bit flips in the last acknowledged write.
func TestWALLastWriteChanged_RefusesToStart(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	clusterBesideEtcd(t, 1, func(t *testing.T, c *cluster, isEtcd bool) {
		const value = "the last acknowledged write"
		acked, path, offset := writeBeforePowerLoss(t, c, isEtcd, value)
		acked["last"] = value
		flip(t, path, offset)
		if isEtcd {
			refuses(t, c.members[0], "crc mismatch")
		} else {
			refuses(t, c.members[0], regexp.QuoteMeta(filepath.Base(path)), "(?i)corrupt")
		}
		flip(t, path, offset)
		equalMembers(t, c.startAll(), acked)
	})
}

// The honest user nearest to that refusal: the power fails while the last write reaches the disk.
func TestWALLastWriteTorn_StartsWithoutIt(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	const sector = 512
	clusterBesideEtcd(t, 1, func(t *testing.T, c *cluster, isEtcd bool) {
		acked, path, offset := writeBeforePowerLoss(t, c, isEtcd, strings.Repeat("torn", 250))
		f := must[*os.File](t)(os.OpenFile(path, os.O_WRONLY, 0))
		_, err := f.WriteAt(make([]byte, 8*sector), (offset/sector+1)*sector)
		noError(t, errors.Join(err, f.Close()))
		maps.Copy(acked, putSome(t, c.startAll(), "after", 3))
		equalMembers(t, c, acked)
		last := must[*clientv3.GetResponse](t)(newClient(t, c.members...).Get(t.Context(), "last"))
		if last.Count != 0 {
			t.Errorf("the torn write has left %v", last.Kvs)
		}
	})
}

func TestWALTornTail_StartsWithAllThatWasAcknowledged(t *testing.T) {
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 1)
	m := c.members[0]
	acked := putSome(t, c, "torn", 50)
	garbage := bytes.Repeat([]byte{0xA7, 0x13, 0x5C}, 100)
	// The frame of an entry of 1,024 bytes: CRC, length, chain, kind and batch.
	frame := []byte("CRC!\x00\x04\x00\x00prev\x02\x00\x00\x00\x63\x00\x00\x00\x00\x00\x00\x00")
	for i, tear := range []struct {
		name string
		tear func(f *os.File, end int64) error
	}{
		{"half a record", func(f *os.File, end int64) error {
			_, err := f.WriteAt(append(frame, garbage...), end)
			return err
		}},
		{"half a record beyond a hole", func(f *os.File, end int64) error {
			_, err := f.WriteAt(garbage, end+4096)
			return err
		}},
	} {
		m.kill()
		segments, err := filepath.Glob(filepath.Join(m.dir, "member", "wal", "*.seg"))
		if err != nil || len(segments) == 0 {
			t.Fatalf("%s: segments %v, %v", tear.name, segments, err)
		}
		path := segments[len(segments)-1]
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		end := int64(len(bytes.TrimRight(data, "\x00"))+7) &^ 7 // records begin at multiples of 8
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := tear.tear(f, end); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		m.start()
		m.awaitServing()
		if n := strings.Count(m.logText(), "discarded the torn tail"); n <= i {
			t.Errorf("%s: %d discarded tails are logged", tear.name, n)
		}
		maps.Copy(acked, putSome(t, c, fmt.Sprintf("after%d", i), 20))
		equalMembers(t, c, acked)
	}
}

func TestDataDir_SecondProcessIsRefused(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t) // stock etcd waits for the lock instead
	c := startCluster(t, 1)
	second := newCluster(t, 1).members[0]
	second.flags = append(second.flags, "--data-dir", c.members[0].dir)
	refuses(t, second, "in use by another process", regexp.QuoteMeta(c.members[0].dir))
	equalMembers(t, c, putSome(t, c, "first", 3))
}

func TestDataDir_OfStockEtcdIsRefusedAndUntouched(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	m := newCluster(t, 1).members[0]
	for _, name := range []string{"member/snap/db", "member/wal/0000000000000000-0000000000000000.wal", "member/wal/0.tmp"} {
		path := filepath.Join(m.dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("what etcd wrote in "+name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	before := disktest.Tree(t, m.dir)
	refuses(t, m, "etcd", "detcdctl make-mirror", regexp.QuoteMeta(m.dir))
	disktest.SameTree(t, before, disktest.Tree(t, m.dir))
	// Its directories are as they were, too: nothing was added beside what tree lists.
	entries, err := os.ReadDir(m.dir)
	if err != nil || len(entries) != 1 {
		t.Errorf("the directory now holds %v, %v", entries, err)
	}
}

func TestDataDir_IsPrivate(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 1)
	info, err := os.Stat(c.members[0].dir)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o700 {
		t.Errorf("the data directory has permissions %04o", info.Mode().Perm())
	}
}

func TestNormalWork_LogsNoErrors(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	c := startCluster(t, 3)
	putSome(t, c, "normal", 20)
	for _, m := range c.members {
		m.signal(os.Interrupt)
		m.awaitExit(suite.Timeout())
	}
	for _, m := range c.members {
		text := m.logText()
		if !strings.Contains(text, "ready to serve client requests") {
			t.Errorf("%s never said that it is ready", m.name)
		}
		for line := range strings.Lines(text) {
			if strings.Contains(line, `"level":"error"`) || strings.Contains(line, "removed from") {
				t.Errorf("%s: %s", m.name, line)
			}
		}
	}
}
