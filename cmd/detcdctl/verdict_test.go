package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/netio/build"
	"github.com/detcd/detcd/netio/processtest"
	"github.com/detcd/detcd/node/inspectpb"
)

func TestTop_Verdict(t *testing.T) {
	// m1 responds. The others are up, down, down and not queried (?), or firewalled from the client.
	// A pending one was added, and has not started.
	for _, c := range []struct {
		others string
		leader uint64
		want   string
	}{
		{"up up", 2, "Healthy: m2 is the leader"},
		{"up down", 1, "Degraded: m3 is down"},
		{"up down", 0, "No leader: m3 is down"},
		{"down down", 0, "Quorum lost: m2 and m3 are down"},
		{"up down down", 1, "Quorum lost: m3 and m4 are down"},
		{"up down pending", 1, "Degraded: m3 and m4 are down"},
		{"down pending", 0, "Quorum lost: m2 and m3 are down"},
		{"? ?", 0, "Quorum lost: m2 and m3 are unreachable from m1"},
		{"firewalled firewalled", 2, "Degraded: not all endpoints returned their status"},
	} {
		activity := &inspectpb.ActivityResponse{}
		all := []memberResponse{{status: &pb.StatusResponse{Leader: c.leader}, activity: activity}}
		top := show.Top{Members: []show.TopMember{{ID: 1, Name: "m1"}}}
		for i, state := range strings.Fields("up " + c.others) {
			id := uint64(i + 1)
			activity.Members = append(activity.Members, &inspectpb.Peer{
				Id: id, Name: fmt.Sprint("m", id), Reached: state == "up" || state == "firewalled",
				Pending: state == "pending"})
			if state == "down" || state == "firewalled" || state == "pending" {
				all = append(all, memberResponse{err: &probeError{down: true}})
				top.Members = append(top.Members, show.TopMember{ID: id})
			}
		}
		if got, _ := verdictOf(all, top); got.Text != c.want {
			t.Errorf("%s: got %q, want %q", c.others, got.Text, c.want)
		}
	}
}

// The side that has a leader looks healthy otherwise.
func TestTop_VerdictOfDifferentHistories(t *testing.T) {
	all := []memberResponse{{
		status:   &pb.StatusResponse{Leader: 1},
		activity: &inspectpb.ActivityResponse{Members: []*inspectpb.Peer{{Id: 1, Reached: true}}},
	}}
	got, rest := verdictOf(all, show.Top{
		Members:  []show.TopMember{{ID: 1, Name: "m1"}},
		Problems: []show.TopProblem{{Text: "Member m2" + differentHistorySuffix, Advice: adviceSplitHistory}},
	})
	if !strings.HasPrefix(got.Text, "Split") || !got.Urgent || got.Advice != adviceSplitHistory {
		t.Errorf("the verdict is %+v", got)
	}
	if len(rest) != 1 || rest[0].Advice != "" {
		t.Errorf("want the peer's name without the same advice again, got %+v", rest)
	}
}

func TestTop_VerdictNamesUnhealthyMembers(t *testing.T) {
	all := []memberResponse{{
		status: &pb.StatusResponse{Header: &pb.ResponseHeader{MemberId: 1}, Leader: 1},
		activity: &inspectpb.ActivityResponse{
			Members:  []*inspectpb.Peer{{Id: 1, Name: "m1", Reached: true}},
			Problems: []*inspectpb.Problem{{Text: unhealthyPrefix + "lagging): it is behind."}},
		},
	}}
	got, rest := verdictOf(all, show.Top{
		Members: []show.TopMember{{ID: 1, Name: "m1"}}, Problems: collectProblems(all),
	})
	if got.Text != "Degraded: m1 (lagging) is unhealthy" || !got.Urgent || len(rest) != 1 {
		t.Errorf("the verdict is %+v, and the problems are %+v", got, rest)
	}
}

// terminalOutput returns what a person sees of a command.
func terminalOutput(endpoint string, args ...string) string {
	a, stdout, stderr := inProcess("detcdctl")
	a.terminal = true
	a.run(append(args, "--endpoints="+endpoint))
	return stdout.String() + stderr.String()
}

// awaitOutput repeats a command until it prints want.
func awaitOutput(t *testing.T, want, endpoint string, args ...string) string {
	t.Helper()
	var got string
	printed := func() bool {
		got = terminalOutput(endpoint, args...)
		return strings.Contains(got, want)
	}
	if !processtest.Poll(30*time.Second, 100*time.Millisecond, printed) {
		t.Fatalf("%q: want %q, got\n%s", args, want, got)
	}
	return got
}

func TestQuorumLoss_IsDiagnosedAndReportedOnce(t *testing.T) {
	servers, _ := startServers(t)
	left := servers[0].ClientAddr().String()
	awaitOutput(t, "use http://", "https://"+left, "get", "k", "--command-timeout=200ms")
	awaitOutput(t, "success", left, "downgrade", "enable", "3.6")
	awaitOutput(t, "held for a rollback (downgrade target 3.6.0)", left, "top")
	awaitOutput(t, "success", left, "downgrade", "cancel")
	for _, s := range servers[1:] {
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	got := awaitOutput(t, "quorum is lost", left, "get", "k", "--command-timeout=200ms")
	if strings.Contains(got, "TLS") {
		t.Errorf("quorum loss is blamed on TLS:\n%s", got)
	}
	got = awaitOutput(t, "Quorum lost: PRIVATE-1 and PRIVATE-2 are", left, "top")
	if !strings.HasPrefix(got, "Quorum lost") || strings.Count(strings.ToLower(got), "start") != 1 ||
		strings.Contains(got, "downgrade") {
		t.Errorf("want the verdict first, and its advice once:\n%s", got)
	}
	_, piped, stderr := undoing{t, left, nil}.try("top")
	if !strings.HasPrefix(piped, "MEMBER") || !strings.HasPrefix(stderr, "Quorum lost") {
		t.Errorf("piped: stdout %q, stderr %q", piped, stderr)
	}
}

func TestTop_NamesMembersWithoutQuorumForALogin(t *testing.T) {
	servers, _ := startServers(t)
	left := servers[0].ClientAddr().String()
	awaitOutput(t, " "+build.Version+" ", left, "top")
	u := undoing{t, left, nil}
	u.ctl("user", "add", "root:pw")
	u.ctl("user", "grant-role", "root", "root")
	u.ctl("auth", "enable")
	for _, s := range servers[1:] {
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	got := awaitOutput(t, "Quorum lost: PRIVATE-1 and PRIVATE-2 are unreachable from PRIVATE-0",
		left, "top", "--user=root:pw")
	if !strings.Contains(got, "Only /metrics") || !strings.Contains(got, " "+build.Version+" ") {
		t.Errorf("want the version from /metrics:\n%s", got)
	}
}
