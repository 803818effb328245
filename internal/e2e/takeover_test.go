package e2e

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk/disktest"
	"github.com/detcd/detcd/node/storage/datadir"
)

// Members that stock etcdutl has restored take their directories over, wherever their logs are, and
// are one cluster with a member that detcdutl has restored.
func TestTakeover_OfARestoredCluster(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	from := startCluster(t, 1).members[0]
	from.login = furnish(t, from)
	want, file := inventoryOf(t, from), hosted{member: from}.backup()
	saved := headRevision(t, &cluster{members: []*member{from}})
	c := newCluster(t, 5)
	for i, m := range c.members {
		args := append([]string{"snapshot", "restore", file}, c.identity(m)...)
		utl := stockUtl(t)
		switch i {
		case 0:
			utl = ownUtl(t)
		case 1:
			log := []string{"--wal-dir", filepath.Join(t.TempDir(), "log")}
			args, m.flags = append(args, log...), append(m.flags, log...)
		case 2:
			m.flags = append(m.flags, "--wal-dir", filepath.Join(m.dir, "member", "wal"))
		case 4: // only the service has the flag
			m.flags = append(m.flags, "--wal-dir", filepath.Join(m.dir, "wal"))
		}
		runs(t, utl, args...)
		m.login = from.login
		m.start()
	}
	c.awaitServing()
	for _, m := range c.members {
		if got := inventoryAt(t, m, saved); got != want {
			t.Errorf("%s has\n%s\nwant\n%s", m.name, got, want)
		}
	}
	for _, m := range c.members[1:] {
		if log := m.logText(); !strings.Contains(log, "to roll back, use `detcdutl export`") ||
			!strings.Contains(log, filepath.Join(m.dir, "etcd-before")) {
			t.Errorf("%s does not say where etcd's files are:\n%s", m.name, log)
		}
	}
	// Scripts that back up etcd by copying its database are told what they have got.
	guard := filepath.Join(from.dir, "member", "snap", "db")
	said, err := output(ownUtl(t), "snapshot", "restore", guard, "--skip-hash-check",
		"--data-dir", filepath.Join(t.TempDir(), "new"))
	if err == nil || !strings.Contains(said+err.Error(), "prevents etcd from starting") {
		t.Errorf("a restore of the guard says %q, %v", said, err)
	}
}

// A single member of stock etcd is killed under load, and moves by a change of the binary.
func TestTakeover_OfASingleMemberOfStockEtcd(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	etcd := stockServer(t)
	c := newCluster(t, 1, "--snapshot-count=1000", "--logger=zap")
	m := c.members[0]
	m.runBuild(etcd)
	m.start()
	m.awaitServing()
	before, err := m.status()
	noError(t, err)
	second := newCluster(t, 1, "--data-dir", m.dir).members[0]
	refuses(t, second, "stop etcd first")

	own := []string{m.peerURL()} // this is in the log, and adds nobody
	if _, err := newClient(t, m).MemberAddAsLearner(t.Context(), own); err == nil {
		t.Fatal("etcd adds a second member with the same URL")
	}
	// A learner counts for as long as it is one.
	learner, err := newClient(t, m).MemberAddAsLearner(t.Context(), []string{second.peerURL()})
	noError(t, err)
	m.kill()
	second.dir = m.dir
	refusesUntouched(t, second, "the cluster may have [23] members", "detcdutl import")
	m.start()
	m.awaitServing()
	_, err = newClient(t, m).MemberRemove(t.Context(), learner.Member.ID)
	noError(t, err)

	acked := ackedUntilKilled(t, c)
	m.command = nil
	m.start()
	m.awaitServing()
	holdsAll(t, m, acked)
	after, err := m.status()
	noError(t, err)
	if a, b := after.Header, before.Header; a.ClusterId != b.ClusterId || a.MemberId != b.MemberId {
		t.Errorf("its ids were %v, and are %v", b, a)
	}
}

// Neither a shadow nor a promoted member takes over the directory of its source. Data from the
// time of the freeze can still be restored on purpose, with a warning.
func TestTakeover_NotOfAShadowsSource(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	// The long interval leaves the alarm in the WAL only.
	c := newCluster(t, 1, "--backend-batch-interval=1h")
	source := c.members[0]
	source.runBuild(stockServer(t))
	source.start()
	source.awaitServing()
	acked := ackedUntilKilled(t, c)
	shadow := newCluster(t, 1, "--data-dir", source.dir, "--follow", "http://"+source.client).members[0]
	shadow.dir = source.dir
	refusesUntouched(t, shadow, "--follow needs an empty directory")

	source.start()
	source.awaitServing()
	freeze := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT}
	maintenance := pb.NewMaintenanceClient(newClient(t, source).ActiveConnection())
	_, err := maintenance.Alarm(t.Context(), freeze)
	noError(t, err)
	source.kill()
	refuses(t, newCluster(t, 1, "--data-dir", source.dir).members[0], "the shadow's directory")

	source.start() // its data is intact
	source.awaitServing()
	file := hosted{member: source}.backup()
	source.kill()
	for _, command := range [][]string{
		{ownUtl(t), "snapshot", "restore", file},
		{ownUtl(t), "import", "--from", source.dir},
		{stockUtl(t), "snapshot", "restore", file},
	} {
		m := newCluster(t, 1).members[0]
		args := append(command[1:], "--data-dir", m.dir, "--name", m.name, "--initial-cluster",
			m.name+"="+m.peerURL(), "--initial-advertise-peer-urls", m.peerURL())
		said, err := exec.Command(command[0], args...).CombinedOutput()
		noError(t, err)
		m.start()
		m.awaitServing()
		if !strings.Contains(string(said)+m.logText(), "promoted cluster may have later writes") {
			t.Errorf("%v does not warn of the alarm: %s", command, said)
		}
		runs(t, ourEtcdctl(t), "--endpoints", m.client, "alarm", "disarm")
		holdsAll(t, m, acked)
		runs(t, ourEtcdctl(t), "--endpoints", m.client, "put", "after", "1")
	}
}

// Stock etcd ends on a directory of detcd and changes nothing, wherever the guard is.
func TestGuard_KeepsStockEtcdAway(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	etcd := stockServer(t)
	m := startCluster(t, 1).members[0]
	m.stop()
	m.runBuild(etcd)
	m.process.MayPanic = true // on the guard file
	snap := filepath.Join(m.dir, "member", "snap")
	files := func() map[string]string {
		all := disktest.Tree(t, m.dir)
		for path, about := range all {
			if strings.HasPrefix(about, "d") { // etcd tries whether it may write to a directory
				all[path] = "a directory"
			}
		}
		return all
	}
	for _, old := range []bool{false, true} {
		if old {
			noError(t, errors.Join(os.RemoveAll(snap), os.WriteFile(snap, []byte(datadir.GuardText), 0o600)))
		}
		before := files()
		m.start()
		if m.awaitExit(suite.Timeout()).Success() {
			t.Errorf("the old guard: %v; etcd ends as if all was well", old)
		}
		disktest.SameTree(t, before, files())
	}
}

// A directory from before format 13 gets member/snap/db at its first start, even without a quorum.
func TestGuard_MovesAtTheFirstStart(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := newCluster(t, 3)
	m := c.members[0]
	snap := filepath.Join(m.dir, "member", "snap")
	noError(t, errors.Join(os.MkdirAll(filepath.Dir(snap), 0o700),
		os.WriteFile(snap, []byte(datadir.GuardText), 0o600)))
	m.start()
	eventually(t, "it waits for its peers", func() error {
		if !strings.Contains(m.logText(), "an empty cluster needs all its initial members") {
			return errors.New("not in its log")
		}
		return nil
	})
	if _, err := os.Stat(filepath.Join(snap, "db")); err != nil {
		t.Error("the guard has not moved:", err)
	}
}
