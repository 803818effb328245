package e2e

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// restartWith restarts members with a value of --recover.
func restartWith(setting string, members ...*member) {
	for _, m := range members {
		noError(m.t, m.process.Stop())
		m.flags = append(m.flags, "--recover="+setting)
		m.start()
	}
}

// awaitTop waits until `top` shows this text for a member.
func awaitTop(t *testing.T, m *member, want string, flags ...string) {
	t.Helper()
	eventually(t, "top shows "+want, func() error {
		out, err := output(processtest.ThisBuild.Binary(t, "detcdctl"),
			append([]string{"top", "--endpoints=" + m.client}, flags...)...)
		text := strings.Join(strings.Fields(fmt.Sprint(out, err)), " ")
		if !strings.Contains(text, want) {
			return fmt.Errorf("it shows %s", text)
		}
		return nil
	})
}

func (m *member) wipe() {
	m.kill()
	noError(m.t, os.RemoveAll(m.dir))
}

// requireVoters requires that each of three members counts towards the quorum.
func requireVoters(t *testing.T, c *cluster, acked map[string]string) {
	t.Helper()
	c.awaitServing()
	for _, m := range c.members {
		// A pending voter reports its status too, and the log has the lines of earlier runs.
		eventually(t, m.name+" is ready", func() error {
			if text, err := fetch("http://" + m.client + "/readyz"); !strings.HasPrefix(text, "ok") {
				return fmt.Errorf("/readyz has %q, error %v", text, err)
			}
			return nil
		})
	}
	down := c.leader()
	down.kill()
	maps.Copy(acked, putSome(t, &cluster{t: t, members: c.others(down)}, fmt.Sprint(len(acked)), 3))
	down.start()
	c.awaitServing()
	equalMembers(t, c, acked)
}

// Of three members, one is lost and one has lost its disk. The lost one returns later.
func TestRecover_FromSurvivors(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 3, "--repair-from-peers")
	acked := putSome(t, c, "before", 20)
	wiped, survivor, lost := c.members[0], c.members[1], c.members[2]
	equalMembers(t, c, acked)
	before := headRevision(t, c)

	restartWith("early from=survivors members=m0", wiped)
	awaitTop(t, wiped, "a quorum still runs, on m1 and m2")
	noError(t, survivor.process.Stop())
	lost.kill()
	wiped.wipe()
	restartWith("jan-9 from=survivors", wiped, survivor)
	awaitTop(t, survivor, "no response from m2")
	resp, err := http.Get("http://" + survivor.client + "/livez")
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("/livez: %v, error %v", resp, err)
	}
	noError(t, resp.Body.Close())

	const setting = "jan-9 from=survivors members=m0,m1"
	restartWith(setting, wiped, survivor)
	two := &cluster{t: t, members: c.members[:2]}
	two.awaitServing()
	maps.Copy(acked, putSome(t, two, "after", 5))
	if after := headRevision(t, two); after < before+1e9 {
		t.Errorf("revision %d follows %d", after, before)
	}
	restartWith(setting, lost)
	requireVoters(t, c, acked)
	for _, m := range []*member{survivor, lost} {
		runs(t, ownUtl(t), "verify", "--data-dir", filepath.Join(m.dir, "before-jan-9"))
	}

	survivor.wipe()
	survivor.start()
	awaitLine(t, survivor, "this member is repaired")
	c.kill()
	restartWith(setting, c.members...)
	requireVoters(t, c, acked)
	if n := strings.Count(wiped.logText(), "this member is recovered"); n != 1 {
		t.Errorf("%s was recovered %d times", wiped.name, n)
	}
}

// The file and one machine arrive late. Users and leases return, and logins work.
func TestRecover_FromAFile(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := startCluster(t, 1).members[0]
	source.login = furnish(t, source)
	want := inventoryOf(t, source)
	c := newCluster(t, 3)
	for _, m := range c.members {
		m.login = source.login
	}
	file := filepath.Join(t.TempDir(), "old disk.db")
	setting := fmt.Sprintf(`r1 "from=%s" members=m0,m1 keep-revisions=true`, file)
	restartWith(setting, c.members[:2]...)
	awaitTop(t, c.members[0], "m2 may have recovered already")
	restartWith(setting, c.members[2])
	awaitTop(t, c.members[0], "no listed member can read the snapshot file")
	source.saveTo(etcdctlBinary, file)
	for _, m := range c.members {
		m.awaitServing()
		if got := inventoryOf(t, m); got != want {
			t.Errorf("%s has\n%s\nand the backup\n%s", m.name, got, want)
		}
	}
}

// The first member of a cluster that has grown is wiped. Its flags still list only itself.
func TestRecover_IsNotRepeatedByAWipedFirstMember(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 1)
	first, file := c.members[0], filepath.Join(t.TempDir(), "backup.db")
	first.saveTo(etcdctlBinary, file)
	restartWith("r1 from="+file, first)
	c.awaitServing()
	added, _ := c.addMember(first, false)
	added.start()
	c.awaitServing()
	first.wipe()
	first.start()
	awaitTop(t, first, "a running cluster tries to reach m0")

	noError(t, added.process.Stop())
	first.kill()
	first.flags = append(first.flags, "--initial-cluster=", "--initial-cluster-state=new")
	refuses(t, first, "--recover needs --initial-cluster")
}

// Without the setting, only the dials of the recovered cluster show that a wiped member is not new.
func TestRecover_AWipedFirstMemberDoesNotBootstrap(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for _, source := range []string{"survivors", "file"} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 1)
			first, from := c.members[0], source
			acked := putSome(t, c, "before", 3)
			if source == "file" {
				from = filepath.Join(t.TempDir(), "backup.db")
				first.saveTo(etcdctlBinary, from)
			}
			restartWith("r1 from="+from, first)
			first.flags = first.flags[:len(first.flags)-1]
			c.awaitServing()
			for range 2 {
				added, _ := c.addMember(first, false)
				added.start()
				awaitLine(t, added, "ready to serve client requests")
			}
			first.wipe()
			refuses(t, first, "has already been bootstrapped")

			first.flags = append(first.flags, "--repair-from-peers",
				"--initial-cluster="+initialCluster(c.members))
			first.start()
			awaitLine(t, first, "this member is repaired")
			equalMembers(t, c, acked)
		})
	}
}

// A new cluster with its own token may take over an address that another one still dials.
func TestBootstrap_AtAnAddressOfAnotherCluster(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 3)
	moved := c.members[0]
	moved.wipe()
	moved.flags = append(moved.flags, "--initial-cluster-token=other",
		"--initial-cluster="+initialCluster(c.members[:1]))
	moved.start()
	awaitLine(t, moved, "rejected a peer connection", "different clusters")
	putSome(t, &cluster{t: t, members: c.members[:1]}, "new", 1)
}

// A member that still waits for a larger cluster has no data, and proves no earlier bootstrap.
func TestBootstrap_AloneBesideAWaitingMember(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := newCluster(t, 3)
	alone, waiting := c.members[0], c.members[1]
	waiting.start()
	awaitLine(t, waiting, "asking peers")
	alone.flags = append(alone.flags, "--initial-cluster="+initialCluster(c.members[:1]))
	alone.start()
	awaitLine(t, alone, "rejected a peer connection", "different clusters")
	putSome(t, &cluster{t: t, members: c.members[:1]}, "new", 1)
}

// A setting that was left in place must not bring its old data back after the loss of all disks.
func TestRecover_IsRecordedInTheCurrentBucket(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for _, source := range []string{"bucket", "file"} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			from, second, third := "file://"+t.TempDir(), t.TempDir(), t.TempDir()
			c := startCluster(t, 1, "--backup-to="+from)
			m := c.members[0]
			acked := putSome(t, c, "before", 3)
			awaitAllUploaded(t, m)
			if source == "file" {
				from = filepath.Join(t.TempDir(), "backup.db")
				m.saveTo(etcdctlBinary, from)
			}
			m.flags = append(m.flags, "--backup-to=file://"+second)
			restartWith("r1 from="+from, m)
			c.awaitServing()

			m.flags = append(m.flags, "--backup-to=file://"+third)
			restartWith("r1 from="+from, m)
			c.awaitServing()
			maps.Copy(acked, putSome(t, c, "after", 3))
			awaitAllUploaded(t, m)
			eventually(t, "the bucket has the record", func() error {
				found, _ := filepath.Glob(filepath.Join(third, "recoveries", "r1*"))
				if found == nil {
					return os.ErrNotExist
				}
				return nil
			})
			m.wipe()
			m.start()
			awaitLine(t, m, "the recovery r1 has already run")
			restartWith("r2 from=file://"+third, m)
			c.awaitServing()
			equalMembers(t, c, acked)
		})
	}
}

// A file may be the only backup that is left.
func TestRecover_FromAFileWithoutTheBucket(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := startCluster(t, 1)
	m, file := c.members[0], filepath.Join(t.TempDir(), "backup.db")
	acked := putSome(t, c, "before", 3)
	m.saveTo(etcdctlBinary, file)
	m.wipe()
	m.flags = append(m.flags, "--backup-to=file://"+filepath.Join(file, "no-directory"))
	restartWith("r1 from="+file, m)
	awaitLine(t, m, "cannot check whether this recovery has already run")
	c.awaitServing()
	equalMembers(t, c, acked)
}

// Running members follow a file, as pods do. The bucket remembers what no disk does.
func TestRecover_FromABucketByAFile(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	dir := t.TempDir()
	bucket, file := "file://"+filepath.Join(dir, "backups"), filepath.Join(dir, "recover")
	set := func(format string, args ...any) {
		noError(t, os.WriteFile(file, fmt.Appendf(nil, format+"\r\n", args...), 0o600))
	}
	c := startCluster(t, 3, "--backup-to="+bucket, "--recover-file="+file)
	awaitAllUploaded(t, c.leader()) // or the first full backup may be later than the target
	acked := putSome(t, c, "before", 20)
	revision := headRevision(t, c)
	putSome(t, c, "mistake", 5)
	first := seriesOf(t, c.leader(), "")
	awaitAllUploaded(t, c.leader())

	set("undo from=")
	eventually(t, "the invalid setting is an event", func() error {
		out, err := output(processtest.ThisBuild.Binary(t, "detcdctl"), "events",
			"--endpoints="+c.members[0].client)
		if !strings.Contains(out, "--recover-file") {
			return fmt.Errorf("the events are %s, error %v", out, err)
		}
		return nil
	})
	set("undo from=%s series=%s to-revision=%d", bucket, first, revision)
	for _, m := range c.members {
		awaitLine(t, m, "this member is recovered")
	}
	requireVoters(t, c, acked)
	mistakes, err := newClient(t, c.members...).Get(t.Context(), "mistake/0000")
	if err != nil || mistakes.Count != 0 {
		t.Fatalf("a write after the target is there: %v, error %v", mistakes, err)
	}
	second := seriesOf(t, c.leader(), first)
	awaitAllUploaded(t, c.leader())

	c.kill()
	for _, m := range c.members {
		m.wipe()
		m.start()
	}
	awaitLine(t, c.members[2], "the recovery undo has already run")
	set("again from=%s", bucket)
	awaitLine(t, c.members[2], "choose one", "series="+first, "series="+second)
	set("again from=%s series=%s", bucket, second)
	requireVoters(t, c, acked)
}
