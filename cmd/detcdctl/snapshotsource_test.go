package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/snapshot"
	"go.uber.org/zap"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestSnapshotSave_NeedsACurrentMember(t *testing.T) {
	suite.Long(t, suite.RealTime)
	for name, server := range map[string]string{
		"detcd": serverBinary(t), "etcd": processtest.StockEtcd.Binary(t, "etcd"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, server, 3).start()
			path := filepath.Join(t.TempDir(), "db")
			save := func(endpoint string, code int, want string, flags ...string) {
				t.Helper()
				os.Remove(path)
				at := *c
				at.clients = []string{endpoint}
				if code == exitSuccess {
					at.comesTo("snapshot save "+path+" "+strings.Join(flags, " "), code, want)
					return
				}
				a, _, stderr := inProcess("detcdctl", "ETCDCTL_ENDPOINTS="+endpoint)
				got := a.run([]string{"snapshot", "save", path, "--command-timeout=1s"})
				if _, err := os.Stat(path); got != code || err == nil || !strings.Contains(stderr.String(), want) {
					t.Errorf("exit %d, the file: %v\n%s", got, err, stderr)
				}
			}
			c.leader()
			processtest.Kill(c.members[0])
			save(c.endpoints(), exitSuccess, "Snapshot saved")
			maintenance := pb.NewMaintenanceClient(c.client().ActiveConnection())
			c.until("NOSPACE is raised", func() (bool, string) {
				_, err := maintenance.Alarm(t.Context(), &pb.AlarmRequest{
					Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE, MemberID: 1})
				return err == nil, fmt.Sprint(err)
			})
			save(c.clients[1], exitSuccess, "Snapshot saved")
			processtest.Kill(c.members[1])
			if err := saveAsEtcdctl(t, c.clients[2], path); err != nil {
				t.Errorf("a plain save as the quorum is lost: %v", err)
			}
			save(c.clients[2], exitInterrupted, "--consistency=s")
			save(c.clients[2], exitSuccess, "Snapshot saved", "--consistency=s")
		})
	}
}

func TestSnapshotSave_AtALearner(t *testing.T) {
	suite.Long(t, suite.RealTime)
	c := newCluster(t, serverBinary(t), 2)
	voter, learner := *c, *c
	voter.clients, voter.peers = c.clients[:1], c.peers[:1]
	voter.startMember(0)
	voter.comesTo("member add m1 --learner --peer-urls="+c.peers[1], exitSuccess)
	learner.flags = append(learner.flags, "--initial-cluster-state=existing")
	learner.startMember(1)
	learner.clients = c.clients[1:]
	save := "snapshot save " + filepath.Join(t.TempDir(), "db")
	learner.comesTo(save, exitSuccess, "Snapshot saved")
	processtest.Kill(c.members[0])
	learner.comesTo(save, exitInterrupted, "--consistency=s")
	learner.comesTo(save+" --consistency=s", exitSuccess, "Snapshot saved")
}

// A member whose files are missing soon applies nothing more, but still has a leader.
func TestSnapshotSave_AtAMemberThatLags(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	c := newCluster(t, serverBinary(t), 3).start()
	i := (c.leader() + 1) % 3
	lagging, others := *c, *c
	lagging.clients, others.clients = c.clients[i:i+1], slices.Delete(slices.Clone(c.clients), i, i+1)
	move := func(from, to string) {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	lagging.comesTo("put k v", exitSuccess)
	move(c.path(i), c.path(i)+".moved")
	path, writes := filepath.Join(t.TempDir(), "db"), 0
	putAndSave := func() error {
		writes++
		value := fmt.Sprintf("value-%d-is-acknowledged", writes)
		others.comesTo("put k "+value, exitSuccess)
		err := saveAsEtcdctl(t, c.clients[i], path)
		if file, _ := os.ReadFile(path); err == nil && !bytes.Contains(file, []byte(value)) {
			t.Fatalf("the snapshot lacks write %d", writes)
		}
		return err
	}
	c.until("a plain save is refused", func() (bool, string) {
		said := fmt.Sprint(putAndSave())
		return strings.Contains(said, "--consistency=s"), said
	})
	lagging.begin("snapshot save "+path+" --consistency=s").ends(exitSuccess, "Snapshot saved")

	move(c.path(i)+".moved", c.path(i))
	c.until("a plain save succeeds", func() (bool, string) {
		err := putAndSave()
		return err == nil, fmt.Sprint(err)
	})
}

// saveAsEtcdctl saves a snapshot without any of detcdctl's checks or headers.
func saveAsEtcdctl(t *testing.T, endpoint, path string) error {
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	config := clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()}
	_, err := snapshot.SaveWithVersion(ctx, config.Logger, config, path)
	return err
}
