package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine/format"
)

// inspect is detcd's own service, as a client of s sees it.
func inspect(t *testing.T, s *Server) (inspectpb.InspectClient, *clientv3.Client) {
	t.Helper()
	c := dial(t, s)
	return inspectpb.NewInspectClient(c.ActiveConnection()), c
}

// newestOf is the last value of a series.
func newestOf(t *testing.T, a *inspectpb.ActivityResponse, name string) float64 {
	t.Helper()
	for _, s := range a.GetSeries() {
		if s.GetName() == name && len(s.GetValues()) == len(a.GetUnixMs()) {
			return s.GetValues()[len(s.GetValues())-1]
		}
	}
	t.Fatalf("there is no series %s, or it has not a value for each time", name)
	return 0
}

// awaitNewestFormat waits until the log has a place for authors and traces. A young cluster writes
// as the oldest builds do, until its leader has heard of all members.
func awaitNewestFormat(t *testing.T, s *Server) {
	t.Helper()
	for ctx := bounded(t); s.instance().driver.Status().Format < format.Newest; {
		select {
		case <-ctx.Done():
			t.Fatal("the format version is not raised")
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func TestActivity_OfThreeMembers(t *testing.T) {
	suite.Long(t, suite.RealTime)
	servers := startThree(t)
	writer, reader := servers[0], servers[1]
	awaitNewestFormat(t, writer)
	writer.instance().recorder.RecordPoint()
	own, client := inspect(t, writer)
	for i := range 200 {
		if _, err := client.Put(bounded(t), fmt.Sprintf("jobs/%d", i), "v"); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := client.Grant(bounded(t), 600); err != nil {
		t.Fatal(err)
	}
	client.Watch(clientv3.WithRequireLeader(t.Context()), "jobs/", clientv3.WithPrefix())
	a := counted(t, own, 200, 0)
	for name, least := range map[string]float64{
		"puts": 1, "write_p50_ms": 0.01, "write_p99_ms": 0.01, "memory_bytes": 1 << 20, "disk_bytes": 1 << 10, "disk_free_bytes": 1 << 20,
		"data_bytes": 200, "quota_bytes": 2 << 30, "keys": 200, "clients": 1, "leases": 1,
	} {
		if got := newestOf(t, a, name); !(got >= least) {
			t.Errorf("%s is %v, and should be %v at least", name, got, least)
		}
	}
	if got := listed(a.GetPrefixes()); got != "jobs/ 200" {
		t.Errorf("written most: %s", got)
	}
	if got := listed(a.GetUsers()); got != "127.0.0.1 200" {
		t.Errorf("who has written most: %s", got)
	}
	other, _ := inspect(t, reader)
	b := counted(t, other, 200, 1)
	if len(b.GetUnixMs()) != 1 {
		t.Errorf("of the last second another member says %v", b)
	}
	if own, others := newestOf(t, b, "puts"), listed(b.GetPrefixes()); own > 0 || others != "jobs/ 200" && others != "" {
		t.Errorf("another member counts %v puts, and %s", own, others)
	}
	leaders, matches := 0, 0
	for _, answer := range []*inspectpb.ActivityResponse{a, b} {
		for _, m := range answer.GetMembers() {
			if !m.GetReached() || m.GetName() == "" {
				t.Errorf("member %v", m)
			}
			if m.GetLeader() {
				leaders++
			}
			if m.GetMatch() > 0 {
				matches++
			}
		}
	}
	if leaders != 2 || matches%3 != 0 {
		t.Errorf("two members name %d leaders, and say of %d members how far they are", leaders, matches)
	}
}

func TestActivity_HasTheNumbersOfTheOthers(t *testing.T) {
	suite.Long(t, suite.RealTime)
	servers := startThree(t)
	own, _ := inspect(t, servers[0])
	// told asks until the others that have answered are these.
	told := func(want ...*Server) {
		t.Helper()
		for ctx := bounded(t); ; time.Sleep(100 * time.Millisecond) {
			a, err := own.Activity(ctx, &inspectpb.ActivityRequest{Others: true})
			if err != nil {
				t.Fatal(err)
			}
			memory := map[uint64]float64{}
			for _, n := range a.GetOthers() {
				its := &inspectpb.ActivityResponse{UnixMs: n.GetUnixMs(), Series: n.GetSeries()}
				memory[n.GetMember()] = newestOf(t, its, "memory_bytes")
			}
			lacks := func(s *Server) bool { return !(memory[uint64(s.instance().self)] > 0) }
			if len(memory) == len(want) && !slices.ContainsFunc(want, lacks) {
				return
			}
		}
	}
	told(servers[1], servers[2])
	if a := counted(t, own, 0, 0); len(a.GetOthers()) > 0 {
		t.Errorf("unasked, it tells of %d others", len(a.GetOthers()))
	}
	if err := servers[2].Close(bounded(t)); err != nil {
		t.Fatal(err)
	}
	told(servers[1])
}

// counted asks until there are so many keys: numbers may be a second old.
func counted(t *testing.T, c inspectpb.InspectClient, keys float64, seconds int64) *inspectpb.ActivityResponse {
	t.Helper()
	ctx := bounded(t)
	for {
		a, err := c.Activity(ctx, &inspectpb.ActivityRequest{Seconds: seconds})
		if err != nil {
			t.Fatal(err)
		}
		if newestOf(t, a, "keys") == keys {
			return a
		}
	}
}

func listed(all []*inspectpb.Busy) string {
	var texts []string
	for _, b := range all {
		texts = append(texts, fmt.Sprintf("%s %d", b.GetName(), b.GetWrites()))
	}
	return strings.Join(texts, ", ")
}

// A member whose event loop is stuck still gives its report, and says so there.
func TestReport_OfAMemberThatIsStuck(t *testing.T) {
	s := start(t, loopback(t))
	own, client := inspect(t, s)
	if _, err := client.Put(bounded(t), "key", strings.Repeat("v", 4708)); err != nil {
		t.Fatal(err)
	}
	release := make(chan struct{})
	defer close(release)
	s.instance().driver.Turn(func(call.Replica) { <-release })
	for ctx := bounded(t); ; {
		r, err := own.Report(ctx, &inspectpb.ReportRequest{}) // each waits a while for a turn
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(fmt.Sprint(r.GetProblems()), "event loop has been blocked") {
			continue
		}
		turns := strings.Join(r.GetTurns(), "\n")
		if !strings.Contains(turns, "has not ended") || !strings.Contains(turns, " 4711 ") {
			t.Errorf("its turns are\n%s", turns)
		}
		return
	}
}
