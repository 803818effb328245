package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark/suite"
	"github.com/detcd/detcd/netio/processtest"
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
