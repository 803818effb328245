package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// writing puts one key after the other until it is told to end, and returns what was acknowledged.
func writing(t *testing.T, client *clientv3.Client) (end func() map[string]string) {
	t.Helper()
	var over atomic.Bool
	acked, done := map[string]string{}, make(chan struct{})
	go func() {
		defer close(done)
		for i := 0; !over.Load(); {
			k, v := fmt.Sprintf("load/%06d", i), fmt.Sprintf("value of %d", i)
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			_, err := client.Put(ctx, k, v)
			cancel()
			if err == nil { // else the same again
				acked[k] = v
				i++
			}
			time.Sleep(5 * time.Millisecond)
		}
	}()
	return func() map[string]string {
		over.Store(true)
		<-done
		return acked
	}
}

// says fails unless one line of the member's log has all of these words.
func (m *member) says(words ...string) error {
	for line := range strings.Lines(m.logText()) {
		if !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(line, w) }) {
			return nil
		}
	}
	return fmt.Errorf("no line of its log has %q", words)
}

// Bytes flip in the snapshot and in the log of one member of three, while clients write. The member finds that while it runs, names the files, and writes them anew. Then its log is damaged while it is down: it refuses
// to start, and the command that it prints heals it. Nothing that was acknowledged is lost.
func TestCorruption_IsNoticedNamedAndHealed(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3, "--corrupt-check-time=200ms", "--snapshot-count=300", "--strict-reconfig-check=false") // without the check nobody has to be there for 5 s
	m := c.members[0]
	end := writing(t, newClient(t, c.others(m)...))

	var flipped []string
	eventually(t, "a damaged snapshot is named", func() error {
		files, err := filepath.Glob(filepath.Join(m.dir, "member", "snapshot", "*.snap"))
		if err != nil || len(files) == 0 {
			return errors.Join(err, errors.New("there is no snapshot"))
		}
		if newest := slices.Max(files); !slices.Contains(flipped, newest) { // a newer one may have taken the place of the last before anybody looked
			if info, err := os.Stat(newest); err != nil || info.Size() < 300 || tryFlip(newest, info.Size()/2) != nil {
				return errors.Join(err, errors.New("it is gone"))
			}
			flipped = append(flipped, newest)
		}
		for _, file := range flipped {
			if err = m.says(`"error"`, "is damaged", filepath.Base(file)); err == nil {
				return nil
			}
		}
		return err
	})

	segment := m.segments(t)[0]
	flip(t, segment, 500)
	eventually(t, "a damaged segment of the log is named", func() error { return m.says(`"error"`, "is damaged", filepath.Base(segment)) })
	eventually(t, "it is repaired", func() error {
		if _, err := os.Stat(segment); err == nil {
			return errors.New("the damaged file is still there")
		}
		return m.says("was rewritten", filepath.Base(segment))
	})

	segment = m.segments(t)[0]
	eventually(t, "the damage to come is far from the end of the log", func() error {
		data, err := os.ReadFile(segment)
		if err == nil && len(bytes.Trim(data[min(len(data), 8<<10):], "\x00")) == 0 {
			err = errors.New("the log is short")
		}
		return err
	})
	before, err := m.status()
	if err != nil {
		t.Fatal(err)
	}
	m.kill()
	flip(t, segment, 500)
	refuses(t, m, regexp.QuoteMeta(filepath.Base(segment)), `offset \d+`, "(?i)corrupt")
	healing(t, m)
	awaitReplaced(t, m, before.Header.MemberId)

	acked := end()
	c.awaitServing()
	equalMembers(t, c, acked)
	if len(acked) == 0 {
		t.Error("nothing was written")
	}
}

// healing runs the command that the member has printed as it refused to start.
func healing(t *testing.T, m *member) {
	t.Helper()
	found := regexp.MustCompile("start with --repair-from-peers \\(`([^`]+)`\\)").FindAllStringSubmatch(m.logText(), -1)
	if len(found) == 0 {
		t.Fatalf("no command is printed:\n%s", m.logTail())
	}
	command := strings.Fields(found[len(found)-1][1]) // no word of it has a space here
	if command[0] != serverBinary {
		t.Fatalf("the command is %q", command)
	}
	m.flags = command[1:]
	m.start()
}

func awaitReplaced(t *testing.T, m *member, old uint64) {
	t.Helper()
	eventually(t, m.name+" votes again, as a new member", func() error {
		now, err := m.status()
		if err == nil && (now.IsLearner || now.Header.MemberId == old) {
			err = fmt.Errorf("it is %v", now)
		}
		return err
	})
}

// A member whose state the others have found to be wrong does not start any more. The command that it prints heals it.
func TestCorruption_AMemberWithAWrongStateIsReplaced(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3, "--strict-reconfig-check=false")
	awaitRaised(t, c)
	acked := putSome(t, c, "before", 20)
	m := c.members[2]
	before, err := m.status()
	if err != nil {
		t.Fatal(err)
	}
	m.kill()
	// What the member writes down as it ends: no fault of its memory can be made from outside.
	text := fmt.Sprintf("member %x\nthe state of this member is corrupt: at entry 5 its hash is 1, and a majority of the members has 2\n", before.Header.MemberId)
	if err := os.WriteFile(filepath.Join(m.dir, "member", "CORRUPT"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	refusesUntouched(t, m, "at entry 5", "start with --repair-from-peers")
	healing(t, m)
	awaitReplaced(t, m, before.Header.MemberId)
	c.awaitServing()
	equalMembers(t, c, acked)
}
