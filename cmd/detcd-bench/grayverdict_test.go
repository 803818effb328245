package main

import (
	"reflect"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// runsOf returns a run for each of clientv3's cells.
func runsOf(cells ...grayCell) (runs []grayResult) {
	for _, c := range cells {
		runs = append(runs, grayResult{Cells: map[string]grayCell{nameClientV3: c}})
	}
	return runs
}

func failing(n int) grayCell { return grayCell{Settled: grayCounts{Requests: 300, FailedPuts: n}} }

func TestCompareCells(t *testing.T) {
	losing := func(kind string, members ...int) grayCell {
		return grayCell{Lost: map[string][]int{kind: members}}
	}
	polling := func(n int) grayCell { return grayCell{Polls: n, PollsDue: 100} }
	for name, test := range map[string]struct {
		cell, reference grayCell
		want            string
	}{
		"better":          {failing(0), failing(100), ""},
		"exactly 1% more": {failing(7), failing(4), ""},
		"over 1% more":    {failing(4), failing(0), "1.33% fail vs 0%"},
		"no requests":     {grayCell{}, failing(0), "100% fail vs 0%"},
		"same loss":       {losing(lostLease, 0), losing(lostLease, 0, 1), ""},
		"another member":  {losing(lostLease, 2), losing(lostLease, 0), "loses lease"},
		"another kind":    {losing(lostQuiet, 0), losing(lostBusy, 0), "loses quiet-watch"},
		"half the polls":  {polling(50), polling(100), ""},
		"fewer polls":     {polling(21), polling(100), "21 polls vs 100"},
		"both poll few":   {polling(2), polling(9), ""},
	} {
		got := strings.Join(compareCells(test.cell, test.reference), ", ")
		if got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestJudge_NeedsThreeWorseRuns(t *testing.T) {
	good := failing(0)
	bad := failing(30)
	for _, test := range []struct {
		detcd, etcd      []grayResult
		verdict, summary string
	}{
		{nil, runsOf(good), "not run", "Rows not run: 1"},
		{runsOf(good), runsOf(good), "1 of 1 rows", "0 of 2 cells"},
		{runsOf(bad, bad, bad), runsOf(good), "suspect 1/3", "too few runs: 1"},
		{runsOf(bad, good, bad), runsOf(good, good, good), "1 of 1 rows", "0 of 2 cells"},
		{runsOf(bad, bad, bad), runsOf(good, good, bad), "1 of 1 rows", "0 of 2 cells"},
		{runsOf(bad, bad, bad), runsOf(good, good, good), "WORSE", "clientv3 (10% fail vs 0%)"},
	} {
		rows := []grayRow{{
			contenders: []string{nameDetcd, nameEtcd},
			runs:       map[string][]grayResult{nameDetcd: test.detcd, nameEtcd: test.etcd},
		}}
		var out strings.Builder
		writeMatrix(&out, rows, true)
		summary := graySummary(rows)
		if !strings.Contains(out.String(), test.verdict) ||
			!strings.Contains(summary, test.summary) {
			t.Errorf("want %q and %q, got:\n%s\n%s", test.verdict, test.summary, &out, summary)
		}
	}
}

func TestJudge_ChecksThatTheReferencePasses(t *testing.T) {
	worse, _ := judge(
		[]grayResult{{Checks: map[string]bool{checkStable: false, checkDelete: false}}},
		[]grayResult{{Checks: map[string]bool{checkStable: true, checkDelete: false}}})
	if worse.String() != `cluster (fails "leader stays")` {
		t.Error(worse)
	}
}

func TestGrayRow_RepeatsOnlySuspectPairs(t *testing.T) {
	row := grayRow{runs: map[string][]grayResult{
		nameDetcd:    runsOf(failing(9)),
		nameBaseline: runsOf(failing(9)),
		nameEtcd:     runsOf(failing(0)),
	}}
	repeated := map[string]bool{nameDetcd: true, nameEtcd: true, nameBaseline: false}
	for contender, want := range repeated {
		if row.needs(contender, 1) || row.needs(contender, 2) != want {
			t.Errorf("%s: want the first run reused, and a second one: %v", contender, want)
		}
	}
}

func TestProbesWorse_IgnoresTiming(t *testing.T) {
	got := probesWorse(
		map[string]string{"livez": "--+++", "readyz": "++-t+", "health": "-----"},
		map[string]string{"livez": "+++++", "readyz": "+++++", "health": "xxxxx"})
	if !reflect.DeepEqual(got, []string{"readyz"}) {
		t.Error(got)
	}
}

func TestGrayWatch_LostIfSilentOrCompacted(t *testing.T) {
	var now time.Time
	events := []*mvccpb.Event{{Kv: &mvccpb.KeyValue{ModRevision: 7}}}
	w := grayWatch{receivedAt: map[int64]time.Time{}}
	for i, step := range []struct {
		response *pb.WatchResponse
		revision int64
		lost     bool
	}{
		{&pb.WatchResponse{Header: &pb.ResponseHeader{Revision: 9}, Created: true}, 0, true},
		{&pb.WatchResponse{Events: events}, 7, false},
		{&pb.WatchResponse{Header: &pb.ResponseHeader{Revision: 9}}, 9, false},
		{&pb.WatchResponse{CompactRevision: 20}, 9, true},
	} {
		w.receive(step.response, now)
		_, lost := w.assess(map[int64]time.Time{7: now}, now)
		if lost != step.lost || w.revision != step.revision {
			t.Errorf("step %d: lost %v, revision %d", i, lost, w.revision)
		}
	}
}

func TestSummarize_PendingRequestsFail(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	trial := grayTrial{grayLoad: grayLoad{measure: grayMeasure}, begin: at(0)}
	trial.samples = map[string][]*graySample{"json": {
		{due: at(4), end: at(9)}, {due: at(5), end: at(6), ok: true}, {due: at(14), put: true},
	}}
	c := trial.summarize("json", at(20))
	if c.All != (grayCounts{3, 1, 1}) || c.Settled != (grayCounts{2, 0, 1}) {
		t.Errorf("%+v", c)
	}
}

func TestGrayResults_ReusedForTheSameRowOnly(t *testing.T) {
	dir := t.TempDir()
	want := runsOf(failing(1), failing(2))
	for i, r := range want {
		if err := (grayLoad{}).saveResult(dir, i+1, r); err != nil {
			t.Fatal(err)
		}
	}
	for _, row := range []grayLoad{{}, {heavy: true}, {measure: time.Minute}} {
		got, err := row.loadResults(dir)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v, error %v", row.trialName(1), got, err)
		}
		want = nil
	}
}
