package recorder

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math"
	"net/url"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/statemachine/logentry"
)

// An hour is kept, and no more; a question gets the part that it asks for.
func TestRecorder_KeepsAnHour(t *testing.T) {
	r, begin := &Recorder{}, time.Now().Add(-2*time.Hour)
	for i := range 2 * pointsPerHour {
		r.points[r.next] = point{unixMillis: begin.Add(time.Duration(i+1) * Interval).UnixMilli(), revision: int64(i)}
		r.next = (r.next + 1) % pointsPerHour
	}
	r.live = point{unixMillis: time.Now().UnixMilli(), revision: 1000}
	for span, want := range map[time.Duration]int{time.Hour: pointsPerHour, time.Minute: 6} {
		all := r.recentPoints(span)
		if n := len(all); n < want || n > want+1 || all[n-1].revision != 1000 || all[0].revision > all[1].revision {
			t.Errorf("of %v there are %d points, want %d", span, n, want)
		}
	}
	if size := reflect.TypeFor[Recorder]().Size(); size > 64<<10 {
		t.Errorf("it takes %d bytes", size)
	}
}

func TestBuckets_Quantile(t *testing.T) {
	before := &buckets{5, 5, 5, 5, 5, 5, 5, 5, 5, 5, 5, 5, 5, 5, 5}
	now := &buckets{5, 55, 95, 104, 104, 104, 104, 104, 104, 104, 104, 104, 104, 104, 105} // up to 2 ms, 4 ms, 8 ms, and beyond all
	for part, want := range map[float64]float64{0.5: 2, 0.25: 1.5, 0.9: 4, 1: 8192} {
		if got := now.quantile(part, before); math.Abs(got-want) > 1e-6 {
			t.Errorf("quantile %v is %v ms, want %v", part, got, want)
		}
	}
	if got := now.quantile(0.5, now); !math.IsNaN(got) {
		t.Errorf("of nothing it is %v", got)
	}
}

// well is the condition of a member that has no problem.
func well(now time.Time) *diagnosis {
	p := point{unixMillis: now.UnixMilli()}
	p.values[quotaBytes], p.values[dataBytes], p.values[diskFree] = 2<<30, 1<<20, 100<<30
	p.values[memoryBytes], p.values[memoryLimit], p.values[syncP99] = 1<<20, float32(noValue), float32(noValue)
	return &diagnosis{
		now: now, points: []point{p}, maxConnections: 1000, certExpiries: map[string]time.Time{"client": now.Add(365 * 24 * time.Hour)},
		status:  node.Status{ID: 1, RaftState: core.RaftState{Leader: 1}, Committed: 50_000},
		members: []*inspectpb.Peer{{Id: 1, Name: "m1", Reached: true, Match: 50_000}, {Id: 2, Name: "m2", Reached: true, Match: 49_999}},
	}
}

func TestProblems_FreeSpaceMustCoverSnapshotsOnly(t *testing.T) {
	for snapshot, want := range map[int64]int{400 << 20: 0, 10 << 30: 1} {
		d := well(time.Now())
		d.points[0].values[quotaBytes] = 64 << 30
		d.points[0].values[dataBytes] = 30 << 30
		d.points[0].values[diskFree] = 20 << 30
		d.status.NextSnapshot = snapshot
		if found := d.problems(); len(found) != want {
			t.Errorf("with a snapshot of %d bytes: %v", snapshot, found)
		}
	}
}

func TestProblems(t *testing.T) {
	now := time.Now()
	if found := well(now).problems(); len(found) > 0 {
		t.Errorf("a member that is well has problems: %v", found)
	}
	once := well(now)
	if once.points[0].values[syncP99] = 250; len(once.problems()) > 0 {
		t.Errorf("one slow sync is a problem: %v", once.found)
	}
	set := func(series int, value float32) func(*diagnosis) {
		return func(c *diagnosis) { c.points[0].values[series] = value }
	}
	for _, one := range []struct {
		want   string
		urgent bool
		change func(*diagnosis)
	}{
		{"No leader: writes", true, func(c *diagnosis) { c.status.Leader = 0 }},
		{"stopped serving", true, func(c *diagnosis) { c.status.Failed = integrity.ErrDiffers }},
		{"Member m2 is unreachable", false, func(c *diagnosis) { c.members[1].Reached = false }},
		{"Member m2 is a pending voter", false, func(c *diagnosis) { c.members[1].Pending = true }},
		{"Member m2 has a different history", true, func(c *diagnosis) {
			c.status.ForeignPeers = []port.MemberID{2}
			c.members[1].Pending = true
		}},
		{"Member m2 belongs to a different cluster", true, func(c *diagnosis) {
			c.members[1].Reached = false
			c.members[1].OtherCluster = true
		}},
		{"Member m2 is 20000 entries behind", false, func(c *diagnosis) { c.members[1].Match = 30_000 }},
		{"apply backlog of 20000 entries", false, set(applyBacklog, 20_000)},
		{"changed 4 times", false, func(c *diagnosis) {
			c.points = append([]point{{unixMillis: now.Add(-10 * time.Minute).UnixMilli()}}, c.points...)
			c.points[1].values[leaderChanges] = 4
		}},
		{"Member m2 is quarantined", true, func(c *diagnosis) { c.alarms = []*pb.AlarmMember{{MemberID: 2, Alarm: pb.AlarmType_CORRUPT}} }},
		{"no majority agrees", true, func(c *diagnosis) { c.alarms = []*pb.AlarmMember{{Alarm: pb.AlarmType_CORRUPT}} }},
		{"NOSPACE alarm", true, func(c *diagnosis) { c.alarms = []*pb.AlarmMember{{MemberID: 2, Alarm: pb.AlarmType_NOSPACE}} }},
		{"uses 88 % of the quota", true, set(dataBytes, 0.88*(2<<30))},
		{"uses 90 % of its memory", false, func(c *diagnosis) { c.points[0].values[memoryBytes], c.points[0].values[memoryLimit] = 90, 100 }},
		{"105 MB of free disk space", true, set(diskFree, 100<<20)},
		{"files were deleted or moved", true, func(c *diagnosis) { c.filesMissing = true }},
		{"Corruption was found", true, func(c *diagnosis) { c.damagedFiles = 1 }},
		{"cannot write a snapshot", false, func(c *diagnosis) { c.status.SnapshotOverdue = true }},
		{"No leader: writes", true, func(c *diagnosis) {
			c.status.Leader = 0
			c.status.Health.Cause = node.NoQuorum
		}},
		{"(p99) is 250 ms", false, func(c *diagnosis) {
			c.points[0].values[syncP99] = 250
			c.points = slices.Repeat(c.points, minMedianPoints)
		}},
		{"for clients expires in 20 days", false, func(c *diagnosis) { c.certExpiries["client"] = now.Add(20*24*time.Hour + time.Minute) }},
		{"expires in 1 day.", true, func(c *diagnosis) { c.certExpiries["peer"] = now.Add(30 * time.Hour) }},
		{"expires within a day.", true, func(c *diagnosis) { c.certExpiries["peer"] = now.Add(time.Hour) }},
		{"blocked for 12 s", true, func(c *diagnosis) { c.turnDuration = 12 * time.Second }},
		{"for members has expired", true, func(c *diagnosis) { c.certExpiries["peer"] = now.Add(-time.Minute) }},
		{"throttled: 40 requests from app are queued", false, func(c *diagnosis) {
			c.status.Waiting, c.includeNames = []request.Waiting{{Client: "app", Requests: 40,
				Oldest: time.Second}}, true
		}},
		{"is being throttled.", false, func(c *diagnosis) { c.status.Waiting = []request.Waiting{{Client: "app", Refused: 1}} }},
		{"5 minutes behind", true, func(c *diagnosis) {
			c.status.Backup.PendingAge = 6 * time.Minute
		}},
		{"this member can't upload to s3://b.", false, func(c *diagnosis) {
			c.status.Backup.Problem, c.includeNames = "can't upload to s3://b", true
		}},
		{"this member can't use the bucket.", false, func(c *diagnosis) {
			c.status.Backup.Problem = "can't upload to s3://b"
		}},
		{"has stopped following", true, func(c *diagnosis) { c.status.Follow.Stopped = true }},
		{"is being promoted", false, func(c *diagnosis) { c.status.Follow.Phase = logentry.Frozen }},
		{"is still copying", false, func(c *diagnosis) { c.status.Follow.Phase = logentry.Copying }},
		{"lag may exceed 60 seconds", true, func(c *diagnosis) {
			c.status.Follow.Behind = time.Hour
		}},
		{"900 client connections", false, set(clientCount, 900)},
	} {
		c := well(now)
		one.change(c)
		found := c.problems()
		if len(found) != 1 || !strings.Contains(found[0].GetText(), one.want) || found[0].GetUrgent() != one.urgent || found[0].GetAdvice() == "" {
			t.Errorf("want %q, found %v", one.want, found)
		}
	}
	for _, cause := range node.HealthCauses {
		c := well(now)
		c.status.Health.Cause = cause
		found := c.problems()
		want := "This member is unhealthy (" + cause.String() + "): "
		if len(found) != 1 || !strings.HasPrefix(found[0].GetText(), want) || found[0].GetAdvice() == "" {
			t.Errorf("want %q, found %v", want, found)
		}
	}
	c := well(now)
	c.members[1].Reached, c.status.Leader = false, 0
	if found := c.problems(); len(found) != 2 || !found[0].GetUrgent() {
		t.Errorf("the urgent one is not the first: %v", found)
	}
}

// Whatever somebody chose is left out of a report.
func TestSettings_HaveNoTexts(t *testing.T) {
	const secret = "SECRET"
	var fill func(v reflect.Value)
	fill = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.String:
			v.SetString(secret)
		case reflect.Struct:
			for i := range v.NumField() {
				if v.Type().Field(i).IsExported() {
					fill(v.Field(i))
				}
			}
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			fill(v.Index(0))
		case reflect.Int, reflect.Int64, reflect.Uint, reflect.Uint32, reflect.Uint64:
			v.Set(reflect.ValueOf(77).Convert(v.Type()))
		}
	}
	var c config.Member
	fill(reflect.ValueOf(&c).Elem())
	c.ListenClientURLs = []url.URL{{Scheme: "https", Host: secret}}
	c.ClientTLS = config.TLS{CertFile: secret, ClientCertAuth: true}
	var text strings.Builder
	for _, s := range redactedSettings("", reflect.ValueOf(c)) {
		fmt.Fprintln(&text, s.GetName(), s.GetValue())
	}
	if strings.Contains(text.String(), secret) {
		t.Errorf("a secret is shown:\n%s", text.String())
	}
	for _, want := range []string{"\nListenClientURLs https\n", "\nMaxLearners 77\n", "\nClientTLS.ClientCertAuth true\n", "\nClientTLS.CertFile given\n", "\nRetainLog.For 77ns\n"} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("%q is missing in\n%s", want, text.String())
		}
	}
}

var rewrite = flag.Bool("rewrite", false, "write the bounds into the alerts")

func TestAlerts_HaveTheBoundsOfProblems(t *testing.T) {
	const path = "../../../deploy/alerts.yaml"
	have, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	want := have
	for alert, numbers := range map[string][]any{ // the last ones of its expression
		"LeaderChanges": {leaderChangeWindow.Minutes(), maxLeaderChanges}, "MemberBehind": {maxLagEntries},
		"SpaceLow": {maxQuotaUsage}, "MemoryLow": {maxMemoryUsage}, "FewDescriptors": {maxConnectionUsage},
		"DiskLow": {diskCopies, diskHeadroomBytes}, "CertificateEnds": {certExpiryUrgent.Hours() / 24, 24, 3600},
		"BackupsLate": {maxBackupLag.Seconds()}, "ShadowBehind": {maxShadowLag.Seconds()},
		"SlowDisk": {maxSyncMillis / 1000.0},
	} {
		pattern, with := `(alert: Detcd`+alert+`\n +expr: .*[^\d.\n])`, "${1}"
		for i, n := range numbers {
			pattern, with = pattern+`[\d.]+([^\d.\n]*)`, fmt.Sprintf("%s%v${%d}", with, n, i+2)
		}
		expression := regexp.MustCompile(strings.ReplaceAll(pattern, `*)[`, `+)[`) + `\n`)
		if !expression.Match(want) {
			t.Errorf("there is no alert Detcd%s with %d numbers", alert, len(numbers))
		}
		want = expression.ReplaceAll(want, []byte(with+"\n"))
	}
	if *rewrite {
		err = os.WriteFile(path, want, 0o666)
	} else if !bytes.Equal(have, want) {
		err = errors.New("the alerts have other bounds: change them in problems.go, and run this test with -rewrite")
	}
	if err != nil {
		t.Error(err)
	}
}

func TestAllProblems_NamesThePeer(t *testing.T) {
	problems := []*inspectpb.Problem{{Text: "This member is slow."}, {Text: "Alarm."}, {Text: "Disk."}}
	var got string
	for _, p := range allProblems(&inspectpb.ActivityResponse{
		Problems: problems[:2], Members: []*inspectpb.Peer{{Id: 2, Name: "m2"}},
		Others: []*inspectpb.Numbers{{Member: 2, Health: "healthy", Problems: problems}},
	}) {
		got += p.GetText()
	}
	if got != "This member is slow.Alarm.Member m2 is slow.Member m2 reports: Disk." {
		t.Error(got)
	}
}
