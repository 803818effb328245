package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// metricsOthersRead are the metrics that others' alerts and dashboards ask for, with the labels that they name: etcd's mixin (contrib/mixin: alerts and both
// dashboards), the dashboard in etcd's documentation, and kube-prometheus' rules and its job for etcd. What Prometheus itself adds, such as up, is not here.
const metricsOthersRead = `
etcd_server_has_leader
etcd_server_leader_changes_seen_total
etcd_server_proposals_failed_total
etcd_server_proposals_pending
etcd_server_proposals_committed_total
etcd_server_proposals_applied_total
etcd_server_quota_backend_bytes
etcd_mvcc_db_total_size_in_bytes
etcd_mvcc_db_total_size_in_use_in_bytes
etcd_debugging_mvcc_db_compaction_last
etcd_debugging_mvcc_db_compaction_keys_total
etcd_debugging_mvcc_db_compaction_total_duration_milliseconds
etcd_disk_wal_fsync_duration_seconds
etcd_disk_backend_commit_duration_seconds
etcd_network_peer_round_trip_time_seconds To
etcd_network_peer_sent_failures_total To
etcd_network_peer_sent_bytes_total To
etcd_network_peer_received_bytes_total From
etcd_network_client_grpc_received_bytes_total
etcd_network_client_grpc_sent_bytes_total
grpc_server_started_total grpc_type=unary grpc_type=bidi_stream grpc_service=etcdserverpb.Watch grpc_service=etcdserverpb.Lease
grpc_server_handled_total grpc_code=OK grpc_code=OutOfRange grpc_code=Unavailable grpc_code=DataLoss grpc_method=Put grpc_type=unary grpc_type=bidi_stream grpc_service=etcdserverpb.Watch grpc_service=etcdserverpb.Lease
grpc_server_handling_seconds grpc_method=Range grpc_method=Defragment grpc_service grpc_type=unary
process_resident_memory_bytes
process_open_fds
process_max_fds
`

// metricsFile lists all that a member shows: type, name, labels. deploy/monitoring holds the dashboards and alerts to it.
const metricsFile = "testdata/metrics.txt"

// All that metricsFile lists is shown, and nothing else; and all that others read is there, with its labels.
func TestMetrics_AreThoseThatAreListed(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	c := startCluster(t, 3, "--metrics=extensive")
	if first := firstLine(c.members[0].logText()); !regexp.MustCompile(`"detcd-version":"[^"]+","commit":"[^"]+"`).MatchString(first) {
		t.Errorf("the log does not begin with the build that runs: %s", first)
	}
	client := newClient(t, c.members[0])
	put(t, client, "a", "1")
	if _, err := client.Compact(t.Context(), 1000); err == nil {
		t.Fatal("the future was compacted")
	}
	<-client.Watch(t.Context(), "a", clientv3.WithRev(1))
	listed := listedMetrics(t)
	var shown map[string]shownMetric
	eventually(t, "all metrics are shown", func() (err error) {
		if shown, err = metricsOf(c.members[0]); err != nil {
			return err
		}
		for name, m := range listed {
			if _, there := shown[name]; !there && m.always {
				return fmt.Errorf("%s lists %s, which is not shown", metricsFile, name)
			}
		}
		return nil
	})
	for name, m := range shown {
		if strings.HasPrefix(name, "go_") { // they follow Go's version
			continue
		}
		if l, ok := listed[name]; !ok || l.kind != m.kind || !slices.Equal(l.labels, m.labels) {
			t.Errorf("%s lacks the line: %s %s %s", metricsFile, m.kind, name, strings.Join(m.labels, " "))
		}
	}
	for line := range strings.Lines(strings.TrimSpace(metricsOthersRead)) {
		words := strings.Fields(line)
		m, ok := shown[words[0]]
		if !ok && (runtime.GOOS == "linux" || !strings.HasPrefix(words[0], "process_")) {
			t.Errorf("others' dashboards and alerts ask for %s", words[0])
		}
		for _, label := range words[1:] {
			if name, _, _ := strings.Cut(label, "="); !slices.Contains(m.labels, name) || name != label && !m.values[label] {
				t.Errorf("others' dashboards and alerts ask for %s with %s", words[0], label)
			}
		}
	}
}

// Dashboards, log queries and scripts read these in etcd. DETCD_E2E_SERVER runs the test on it.
func TestMetrics_ShowCompactionsElectionsAndMembers(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	m := startCluster(t, 1, "--snapshot-count=10").members[0]
	client := newClient(t, m)
	const compaction = "etcd_debugging_mvcc_db_compaction_"
	if last := metric(t, m, compaction+"last"); last != 0 {
		t.Errorf("a compaction at %v, before any", last)
	}
	for range 20 {
		put(t, client, "a", "1")
	}
	if _, err := client.Compact(t.Context(), 21, clientv3.WithCompactPhysical()); err != nil {
		t.Fatal(err)
	}
	added, err := client.MemberAddAsLearner(t.Context(), []string{"http://" + freeAddress(t)})
	if err == nil {
		_, err = client.MemberRemove(t.Context(), added.Member.ID)
	}
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the metrics and the log", func() error {
		got := []float64{min(1, metric(t, m, compaction+"last")), metric(t, m, compaction+"keys_total"),
			metric(t, m, compaction+"total_duration_milliseconds_count"),
			metric(t, m, "etcd_snap_fsync_duration_seconds_count")}
		want := []float64{1, 19, 1, float64(max(1, strings.Count(m.logText(), "saved snapshot")))}
		if !slices.Equal(got, want) && !(stockEtcd && slices.Equal(got[:3], want[:3])) {
			return fmt.Errorf("last, keys, compactions and snapshot syncs are %v, want %v", got, want)
		}
		for _, line := range []string{`elected leader \w+ at term`,
			fmt.Sprintf(`"added member".*"added-peer-id":"%x"`, added.Member.ID),
			fmt.Sprintf(`"removed member".*"removed-remote-peer-id":"%x"`, added.Member.ID)} {
			if !regexp.MustCompile(line).MatchString(m.logText()) {
				return fmt.Errorf("the log lacks %s", line)
			}
		}
		return nil
	})
	var vars struct {
		Raft     struct{ RaftState string } `json:"raft.status"`
		Files    int                        `json:"file_descriptor_limit"`
		Memstats struct{ Alloc int }
	}
	text, err := fetch("http://" + m.client + "/debug/vars")
	if err == nil {
		err = json.Unmarshal([]byte(text), &vars)
	}
	if err != nil || vars.Raft.RaftState != "StateLeader" ||
		vars.Files == 0 || vars.Memstats.Alloc == 0 {
		t.Errorf("/debug/vars has %+v, error %v", vars, err)
	}
}

// An alert on the time of the last compaction, or on a removed member, must survive a restart.
func TestMetrics_AReplayIsNoNews(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	m := startCluster(t, 1).members[0]
	client := newClient(t, m)
	put(t, client, "a", "1")
	put(t, client, "a", "2")
	_, addErr := client.MemberAddAsLearner(t.Context(), []string{"http://" + freeAddress(t)})
	// The saved commit index does not cover the last entry.
	_, compactErr := client.Compact(t.Context(), 3, clientv3.WithCompactPhysical())
	if err := errors.Join(compactErr, addErr, m.process.Stop()); err != nil {
		t.Fatal(err)
	}
	added := strings.Count(m.logText(), `"added member"`)
	m.start()
	m.awaitServing()
	put(t, client, "a", "3")
	last := metric(t, m, "etcd_debugging_mvcc_db_compaction_last")
	if again := strings.Count(m.logText(), `"added member"`) - added; last != 0 || again != 0 {
		t.Errorf("the restart has a compaction at %v, and %d added members", last, again)
	}
}

// shownMetric is what is known of one.
type shownMetric struct {
	kind   string
	labels []string        // sorted, without those of buckets
	values map[string]bool // of its labels, each as label=value
	always bool            // false: it is shown once there is something to say
}

func metricsOf(m *member) (map[string]shownMetric, error) {
	answer, err := http.Get("http://" + m.client + "/metrics")
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(answer.Body)
	if err != nil {
		return nil, err
	}
	all := map[string]shownMetric{}
	for name, family := range families {
		m := shownMetric{kind: strings.ToLower(family.GetType().String()), values: map[string]bool{}}
		for i, one := range family.GetMetric() {
			for _, label := range one.GetLabel() {
				m.values[label.GetName()+"="+label.GetValue()] = true
				if i == 0 {
					m.labels = append(m.labels, label.GetName())
				}
			}
		}
		slices.Sort(m.labels)
		all[name] = m
	}
	return all, nil
}

// listedMetrics reads metricsFile.
func listedMetrics(t *testing.T) map[string]shownMetric {
	t.Helper()
	text, err := os.ReadFile(metricsFile)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]shownMetric{}
	for line := range strings.Lines(string(text)) {
		line, comment, _ := strings.Cut(strings.TrimSpace(line), "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		always := comment == "" || runtime.GOOS == "linux" && strings.Contains(comment, "Linux")
		all[words[1]] = shownMetric{kind: words[0], labels: words[2:], always: always}
	}
	return all
}
