package main

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/inspectpb"
)

// In these tests detcd is the source, too. TestPages_Shadow in internal/e2e has stock etcd.

const (
	// ready is in the status of a shadow that can be promoted.
	ready = "no obstacle is known"
	// stopThem is what promote says once the source is frozen.
	stopThem    = "Stop all members of the source"
	namesStatus = "`detcdctl follow status`"
)

// following starts a source with the key k at revision 2, and a shadow that has it.
func following(t *testing.T, flags ...string) (source, shadow *processCluster) {
	source = newCluster(t, serverBinary(t), 1).start()
	source.begin("put k v").ends(exitSuccess)
	shadow = newCluster(t, serverBinary(t), 1, append(flags, "--follow="+source.endpoints())...)
	shadow.start().comesTo("follow status", exitSuccess, "following", "2 (source: 2)")
	return source, shadow
}

func TestFollow_FromTheCopyToThePromotion(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newCluster(t, serverBinary(t), 1)
	shadow := newCluster(t, serverBinary(t), 3, "--follow="+source.endpoints()).start()
	shadow.comesTo("follow status", exitSuccess, "copying", "Trouble:", source.endpoints())
	shadow.comesTo("top", exitSuccess, "still copying", namesStatus)
	shadow.comesTo("get k", exitError, namesStatus)
	shadow.begin("follow promote --yes").ends(exitError, "still being copied")
	shadow.begin("follow promote --yes --force").ends(exitError, "initial copy is complete")

	source.start().begin("put k v").ends(exitSuccess)
	shadow.comesTo("follow status", exitSuccess, ready, "2 (source: 2)", "at most")
	shadow.comesTo("top", exitSuccess, "This is a shadow, at most")
	source.begin("follow status").ends(exitSuccess, "not a shadow")
	source.begin("follow promote --yes").ends(exitError, "not a shadow")
	both := *shadow
	both.clients = slices.Concat(shadow.clients, source.clients)
	both.begin("follow promote --yes").ends(exitError, "more than one cluster")
	shadow.begin("follow promote").ends(exitBadArgs, "--yes")
	source.begin("put k w").ends(exitSuccess) // none of that has frozen it

	promote := shadow.begin("follow promote --yes")
	promote.says(stopThem, 1)
	promote.says("m0 (", 1)
	source.begin("put k frozen").ends(exitError, "corrupt")
	shadow.comesTo("top", exitSuccess, "being promoted", namesStatus)
	shadow.comesTo("follow status", exitSuccess, "frozen", "final source revision: 3")

	// The loss of the leader does not end the command.
	processtest.Kill(shadow.members[shadow.leader()])
	promote.says("is running", 1)
	source.kill()
	promote.ends(exitSuccess, "Promoted", "final source revision: 3")

	shadow.begin("put other x").ends(exitSuccess)
	shadow.begin("get k").ends(exitSuccess, "k\nw\n")
	shadow.begin("follow promote").ends(exitSuccess, "Promoted earlier")
	shadow.begin("follow abort").ends(exitError, "`detcdutl export`")
	if out := shadow.begin("top").ends(exitSuccess); strings.Contains(out, "shadow") {
		t.Errorf("after the promotion top says\n%s", out)
	}
}

// The source is stopped when the promotion is aborted, so abort has to wait for it.
func TestFollow_AbortThawsTheSource(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source, shadow := following(t)
	promote := shadow.begin("follow promote --yes")
	promote.says(stopThem, 1)
	abort := shadow.begin("follow abort")
	promote.ends(exitError, "aborted by another client")
	source.kill()
	abort.says("Waiting: ", 1)
	source.start()
	abort.ends(exitSuccess, "start them", "the source is not frozen")
	source.begin("put k w").ends(exitSuccess)
	shadow.begin("get k").ends(exitSuccess, "k\nw\n")
}

func TestFollow_AnAlarmThatWasLeftIsLifted(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source, shadow := following(t)
	raise := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT}
	maintenance := pb.NewMaintenanceClient(source.client().ActiveConnection())
	if _, err := maintenance.Alarm(t.Context(), raise); err != nil {
		t.Fatal(err)
	}
	shadow.comesTo("follow status", exitSuccess, "Obstacle:", "`detcdctl follow abort`")
	shadow.begin("follow promote --yes").ends(exitError, "`detcdctl follow abort`")
	shadow.begin("follow abort").ends(exitSuccess)
	source.begin("put k w").ends(exitSuccess)
	shadow.comesTo("follow status", exitSuccess, ready)
}

func TestFollow_AQuotaIsAnObstacle(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source, shadow := following(t, "--quota-backend-bytes=100000")
	source.begin("put large " + strings.Repeat("x", 200_000)).ends(exitSuccess)
	shadow.comesTo("follow status", exitSuccess, "Obstacle:", "--quota-backend-bytes")
	shadow.begin("follow promote --yes").ends(exitError, "--quota-backend-bytes")
	source.begin("put k w").ends(exitSuccess)
}

// A member that has lost its flag names the promotion as the way to be rid of it.
func TestFollow_TheFlagGoesAfterThePromotion(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source, shadow := following(t)
	flags := shadow.flags
	shadow.kill()
	shadow.flags = nil
	ended := shadow.start().members[0].Process().ExitsWithin(suite.Timeout())
	if log := shadow.log(0); !ended || !strings.Contains(log, "`detcdctl follow promote`") {
		t.Fatalf("without the flag, ended: %v", ended)
	}
	shadow.flags = flags
	shadow.start().comesTo("follow status", exitSuccess, ready)
	promote := shadow.begin("follow promote --yes -w json")
	promote.says(stopThem, 1)
	source.kill()
	promote.ends(exitSuccess, `{"phase":"promoted"`)
	shadow.kill()
	shadow.flags = nil
	shadow.start().begin("put k w").ends(exitSuccess)
}

// promoted completes a migration. The source is stopped, and the shadow still has --follow.
func promoted(t *testing.T) (source, shadow *processCluster) {
	source, shadow = following(t)
	promote := shadow.begin("follow promote --yes")
	promote.says(stopThem, 1)
	source.kill()
	promote.ends(exitSuccess, "Promoted:")
	return source, shadow
}

func TestFollow_ASecondMigrationOnOldDataFails(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source, shadow := promoted(t)
	shadow.kill()
	source.dir = t.TempDir()
	source.start().begin("put k after-the-rollback").ends(exitSuccess)
	shadow.start().comesTo("get k", exitSuccess, "k\nv\n")
	refused := func() {
		t.Helper()
		for _, command := range []string{"promote --yes", "promote --yes --force", "status"} {
			out := shadow.begin("follow "+command).
				ends(exitError, "promoted earlier", source.endpoints(), "empty data directories")
			if strings.Contains(out, "Promoted") || strings.Contains(out, "equal") {
				t.Errorf("follow %s reports a success:\n%s", command, out)
			}
		}
	}
	refused()
	shadow.until("the member warns of its flag", func() (bool, string) {
		return strings.Contains(shadow.log(0), "ignoring --follow"), shadow.log(0)
	})
	source.begin("user add root:r").ends(exitSuccess)
	source.begin("auth enable").ends(exitSuccess)
	refused() // although the source withholds its status
	source.begin("auth disable --user=root:r").ends(exitSuccess)

	shadow.kill()
	shadow.dir = t.TempDir()
	shadow.start().comesTo("follow status", exitSuccess, ready)
	shadow.comesTo("get k", exitSuccess, "after-the-rollback")
}

// statusProxy and memberListProxy answer as etcd's gRPC proxy does.
type statusProxy struct {
	pb.UnimplementedMaintenanceServer
	to *grpc.ClientConn
}

func (p statusProxy) Status(ctx context.Context, r *pb.StatusRequest) (*pb.StatusResponse, error) {
	return pb.NewMaintenanceClient(p.to).Status(ctx, r)
}

type memberListProxy struct {
	pb.UnimplementedClusterServer
	url string
}

func (p memberListProxy) MemberList(
	context.Context, *pb.MemberListRequest,
) (*pb.MemberListResponse, error) {
	return &pb.MemberListResponse{Members: []*pb.Member{{ClientURLs: []string{p.url}}}}, nil
}

func TestFollow_ARepeatedPromotionSucceeds(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source, shadow := promoted(t)
	repeat := func(situation string) {
		t.Helper()
		t.Log(situation)
		shadow.comesTo("put k w", exitSuccess)
		out := shadow.begin("follow promote --yes").ends(exitSuccess, "Promoted earlier") +
			shadow.begin("follow status").ends(exitSuccess, "promoted: ")
		if strings.Contains(out, "Warning") || strings.Contains(out, "Obstacle") {
			t.Errorf("unexpected output:\n%s", out)
		}
	}
	repeat("the source is stopped")
	source.start().comesTo("put k frozen", exitError, "corrupt")
	repeat("the source has restarted, and is still frozen")
	source.kill()

	listener, err := net.Listen("tcp", hostOf(source.endpoints()))
	if err != nil {
		t.Fatal(err)
	}
	proxy := grpc.NewServer()
	defer proxy.Stop()
	pb.RegisterMaintenanceServer(proxy, statusProxy{to: shadow.client().ActiveConnection()})
	pb.RegisterClusterServer(proxy, memberListProxy{url: source.endpoints()})
	go func() { _ = proxy.Serve(listener) }() // ends with Stop
	repeat("a gRPC proxy for the cluster serves the source's URLs")
	proxy.Stop()

	shadow.kill()
	shadow.clients = source.clients
	shadow.start()
	repeat("the cluster has restarted on the source's URLs, with --follow")
}

func TestFollow_TheFormerSourceGetsNoPasswordInPlaintext(t *testing.T) {
	config := &clientv3.Config{Endpoints: []string{"https://127.0.0.1:1"}, Password: "secret"}
	for scheme, want := range map[string]string{"http": "", "https": "secret"} {
		url := scheme + "://127.0.0.1:2"
		s := &shadow{prober: &prober{app: &app{}, config: config},
			status: &inspectpb.ShadowStatus{SourceEndpoints: []string{url}}}
		if got := s.formerSource().config.Password; got != want {
			t.Errorf("%s gets the password %q, want %q", url, got, want)
		}
	}
}

func TestFollow_StatusFailsOnceTheShadowHasStopped(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source, shadow := following(t)
	source.kill()
	if err := os.RemoveAll(source.path(0)); err != nil {
		t.Fatal(err)
	}
	source.start() // with the same ids, and without the key
	shadow.comesTo("top", exitSuccess, "has stopped following", namesStatus)
	shadow.begin("follow status").ends(exitError, "Stopped:", "empty data directories")
	var told inspectpb.ShadowStatus
	out := shadow.begin("follow status -w json").ends(exitError)
	err := json.Unmarshal([]byte(out), &told)
	if err != nil || told.Stopped == "" || told.Revision != 2 {
		t.Errorf("error %v of %s", err, out)
	}
	shadow.begin("follow promote --yes").ends(exitError, "has stopped following")
}

func TestFollow_ByForceAndForRootOnly(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newCluster(t, serverBinary(t), 1).start()
	for _, command := range []string{"put k v", "user add root:r", "user add app:a", "auth enable"} {
		source.begin(command).ends(exitSuccess)
	}
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("r"), 0o600); err != nil {
		t.Fatal(err)
	}
	shadow := newCluster(t, serverBinary(t), 1, "--follow="+source.endpoints(),
		"--follow-user=root", "--follow-password-file="+password).start()
	shadow.comesTo("follow status --user=root:r", exitSuccess, ready, "(source: 2)")
	shadow.begin("follow status").ends(exitError, "authentication required")
	shadow.begin("follow promote --force --yes --user=app:a").ends(exitError, "root role is required")

	const force = "follow promote --user=root:r --force"
	shadow.begin(force).ends(exitBadArgs, "the source still responds", "--yes")
	shadow.begin(force+" --yes --bump-revision=0").ends(exitBadArgs, "at least 1")
	shadow.begin(force+" --yes --bump-revision=9223372036854775807").ends(exitError, "skips from 1")
	shadow.begin("follow promote --bump-revision=5").ends(exitBadArgs, "requires --force")
	source.kill()
	shadow.until("it does not say that the source answers", func() (bool, string) {
		out := shadow.begin(force).ends(exitBadArgs)
		return !strings.Contains(out, "still responds"), out
	})
	shadow.begin(force+" --yes").ends(exitSuccess,
		"up to revision 2", "up to date", "two holders for one TTL", "1000000002")
	shadow.begin(force+" --yes").ends(exitSuccess, "1000000002") // once only
	shadow.begin("put k w --user=root:r -w json").ends(exitSuccess, `"revision":1000000003`)
	shadow.begin("get k --rev=2 --user=root:r").ends(exitError, "compacted")
}

// A member that is cut off tells of a step that is over, and of obstacles that are gone.
func TestFollow_TheNewestAnswerCounts(t *testing.T) {
	s := &shadow{}
	s.updateStatus(mergeStatuses([]*inspectpb.ShadowStatus{
		{Phase: "copying", Step: 0, Revision: 9, Obstacles: []string{"old"}},
		{Phase: "following", Step: 1, Revision: 8, Obstacles: []string{"of all", "of the second"}},
		{Phase: "following", Step: 1, Revision: 9, Obstacles: []string{"of all"}},
	}))
	s.updateStatus(&inspectpb.ShadowStatus{Phase: "copying"})
	if got := s.status; got.Phase != "following" || got.Revision != 9 ||
		!slices.Equal(got.Obstacles, []string{"of all", "of the second"}) {
		t.Errorf("the status is %v", got)
	}
}
