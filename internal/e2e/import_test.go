package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/acktest"
	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// A cluster of stock etcd is killed under load. detcd goes on from what its latest member had on its disk, and has all that was acknowledged. Then stock etcd goes on from detcd's.
func TestImport_OfAKilledClusterUnderLoad(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	stock := stockServer(t)
	utl := ownUtl(t)
	c := newCluster(t, 3, "--snapshot-count=200", "--logger=zap")
	for _, m := range c.members {
		m.runBuild(stock)
		m.start()
	}
	c.awaitServing()
	acked := ackedUntilKilled(t, c)

	// The latest directory is found as an operator finds it.
	var from *member
	var said []string
	data := filepath.Join(t.TempDir(), "detcd")
	for _, m := range c.members {
		args := []string{"import", "--from", m.dir, "--data-dir", data,
			"--initial-cluster", m.name + "=" + m.peerURL()}
		for _, o := range c.others(m) {
			args = append(args, "--compare-with", o.dir)
		}
		text, err := exec.Command(utl, args...).CombinedOutput()
		if said = append(said, string(text)); err == nil {
			from = m
			break
		}
	}
	if from == nil {
		t.Fatalf("no directory is the latest:\n%s", strings.Join(said, "\n"))
	}
	t.Log(said[len(said)-1])
	from.command = nil
	flags := from.flags
	from.flags = append(withoutFlag(flags, "--snapshot-count=200"), "--data-dir", data)
	c.members = []*member{from}
	from.start()
	from.awaitServing()
	holdsAll(t, from, acked)

	hash := hashOf(t, from)
	from.kill()
	back := filepath.Join(t.TempDir(), "etcd")
	runs(t, utl, "export", "--data-dir", data, "--to", back)
	from.runBuild(stock)
	from.flags = append(flags, "--data-dir", back)
	from.start()
	from.awaitServing()
	holdsAll(t, from, acked)
	if after := hashOf(t, from); after.Hash != hash.Hash ||
		after.Header.Revision != hash.HashRevision {
		t.Errorf("stock etcd has the hash %v, and detcd had %v", after, hash)
	}
}

func withoutFlag(flags []string, one string) (rest []string) {
	for _, f := range flags {
		if f != one {
			rest = append(rest, f)
		}
	}
	return rest
}

// putsBeforeKill is several times what a member of that test applies between two snapshots.
const putsBeforeKill = 1500

// ackedUntilKilled has many clients put keys, and kills all members in the middle of that. It returns what was acknowledged: keys and the revisions that they got.
func ackedUntilKilled(t *testing.T, c *cluster) []acktest.Write {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	client := newClient(t, c.members...)
	var acked acktest.Ledger
	value := strings.Repeat("x", 200)
	var writers sync.WaitGroup
	for w := range 16 {
		writers.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				key := fmt.Sprintf("w%d/%d", w, i)
				put, err := client.Put(ctx, key, value)
				if err == nil {
					acked.Add(acktest.Write{Key: key, Value: value, Revision: put.Header.Revision})
				}
			}
		})
	}
	enough := func() bool { return len(acked.Writes()) >= putsBeforeKill }
	if !processtest.Poll(suite.Timeout(), time.Millisecond, enough) {
		t.Errorf("the cluster took less than %d puts before the timeout", putsBeforeKill)
	}
	c.kill()
	cancel()
	writers.Wait()
	t.Logf("%d puts were acknowledged", len(acked.Writes()))
	return acked.Writes()
}

// holdsAll checks that a member has all that was acknowledged, at the revisions that were told.
func holdsAll(t *testing.T, m *member, acked []acktest.Write) {
	t.Helper()
	got, err := newClient(t, m).Get(t.Context(), "w", clientv3.WithPrefix())
	noError(t, err)
	noError(t, acktest.Check(acked, got.Kvs))
}

func hashOf(t *testing.T, m *member) *clientv3.HashKVResponse {
	t.Helper()
	h, err := newClient(t, m).HashKV(t.Context(), m.client, 0)
	if err != nil {
		t.Fatal(err)
	}
	return h
}
