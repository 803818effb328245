package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/netio/harmless"
	"github.com/detcd/detcd/node/inspectpb"
)

// openMetrics is what a member shows at /metrics, by name. That needs no user, so top and report
// fall back on it where no login can be had.
type openMetrics map[string]*dto.MetricFamily

// metricsBytes bounds what is read of /metrics.
const metricsBytes = 16 << 20

// metricsOf returns the metrics of a member that has no majority for a login. It returns nil for
// any other, and where there are none at the member's endpoint.
func (m *askedMembers) metricsOf(ctx context.Context, one *askedMember) openMetrics {
	if !one.failed.noLogin || strings.HasPrefix(one.endpoint, "unix") {
		return nil
	}
	url := one.endpoint
	if !strings.Contains(url, "://") && m.config.TLS != nil {
		url = "https://" + url
	} else if !strings.Contains(url, "://") {
		url = "http://" + url
	}
	ctx, cancel := context.WithTimeout(ctx, m.patience)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/metrics", nil)
	if err != nil {
		return nil
	}
	to := &http.Transport{TLSClientConfig: m.config.TLS, DisableKeepAlives: true}
	answer, err := to.RoundTrip(r)
	if err != nil {
		return nil
	}
	defer answer.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	found, err := parser.TextToMetricFamilies(io.LimitReader(answer.Body, metricsBytes))
	if err != nil || openMetrics(found).id() == 0 {
		return nil
	}
	return found
}

// value is that of a gauge; of several lines, the least.
func (o openMetrics) value(name string) (least float64, known bool) {
	for _, line := range o[name].GetMetric() {
		if value := line.GetGauge().GetValue(); !known || value < least {
			least, known = value, true
		}
	}
	return least, known
}

func (o openMetrics) is(name string) bool {
	value, _ := o.value(name)
	return value == 1
}

// id is the member's; 0: it is not there.
func (o openMetrics) id() (id uint64) {
	for _, line := range o["etcd_server_id"].GetMetric() {
		id, _ = strconv.ParseUint(label(line, "server_id"), 16, 64)
	}
	return id
}

func label(line *dto.Metric, name string) string {
	for _, l := range line.GetLabel() {
		if l.GetName() == name {
			return l.GetValue()
		}
	}
	return ""
}

// gauges are the series of an activity that one look at the metrics tells.
var gauges = [][2]string{
	{"data_bytes", "etcd_mvcc_db_total_size_in_bytes"},
	{"quota_bytes", "etcd_server_quota_backend_bytes"},
	{"disk_free_bytes", "detcd_disk_free_bytes"},
	{"keys", "etcd_debugging_mvcc_keys_total"},
	{"watchers", "etcd_debugging_mvcc_watcher_total"},
	{"unshipped_seconds", "detcd_backup_unshipped_age_seconds"},
}

// answers are as much of a member's answers as its metrics tell.
func (o openMetrics) answers() (*pb.StatusResponse, *inspectpb.ActivityResponse) {
	s := &pb.StatusResponse{
		Header: &pb.ResponseHeader{MemberId: o.id()}, IsLearner: o.is("etcd_server_is_learner"),
	}
	if o.is("etcd_server_is_leader") {
		s.Leader = o.id()
	}
	revision, _ := o.value("etcd_debugging_mvcc_current_revision")
	a := &inspectpb.ActivityResponse{Revision: int64(revision)}
	for _, g := range gauges {
		if value, known := o.value(g[1]); known {
			a.Series = append(a.Series, &inspectpb.Series{Name: g[0], Values: []float64{value}})
		}
	}
	a.Members = []*inspectpb.Peer{{Id: o.id(), Learner: s.IsLearner, Reached: true}}
	if foreign, _ := o.value("detcd_foreign_peers"); foreign > 0 {
		a.Problems = append(a.Problems, &inspectpb.Problem{
			Text: "A peer" + differentHistory, Advice: chooseHistory, Urgent: true,
		})
	}
	for _, line := range o["detcd_unhealthy"].GetMetric() {
		if line.GetGauge().GetValue() == 1 {
			a.Problems = append(a.Problems, &inspectpb.Problem{
				Text:   unhealthyPrefix + label(line, "cause") + ").",
				Advice: "See docs/monitoring.md#health.", Urgent: true,
			})
		}
	}
	for _, peer := range o["etcd_network_active_peers"].GetMetric() {
		id, _ := strconv.ParseUint(label(peer, "Remote"), 16, 64)
		a.Members = append(a.Members, &inspectpb.Peer{Id: id, Reached: peer.GetGauge().GetValue() != 0})
		if peer.GetGauge().GetValue() == 0 {
			a.Problems = append(a.Problems, &inspectpb.Problem{
				Text:   fmt.Sprintf("Member %s is unreachable.", label(peer, "Remote")),
				Advice: "Start it. If it is running, check the network and the server logs.",
			})
		}
	}
	return s, a
}

// harmless is what a report may have of them.
func (o openMetrics) harmless() string {
	var all []*dto.MetricFamily
	for _, name := range slices.Sorted(maps.Keys(o)) {
		all = append(all, o[name])
	}
	return harmless.Metrics(all)
}
