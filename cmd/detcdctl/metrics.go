package main

import (
	"cmp"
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

	"github.com/detcd/detcd/internal/redact"
	"github.com/detcd/detcd/netio/clusterhealth"
	"github.com/detcd/detcd/node/inspectpb"
)

// memberMetrics holds a member's /metrics by name. They need no authentication, so top and report
// fall back on them if login is unavailable.
type memberMetrics map[string]*dto.MetricFamily

const maxMetricsBytes = 16 << 20

// fetchMetrics returns the metrics of a member that lacks quorum for a login. It returns nil for
// other members, and if the endpoint serves no metrics.
func (pr *prober) fetchMetrics(ctx context.Context, member *probedMember) memberMetrics {
	if !member.err.loginUnavailable || strings.HasPrefix(member.endpoint, "unix") {
		return nil
	}
	url := member.endpoint
	if !strings.Contains(url, "://") && pr.config.TLS != nil {
		url = "https://" + url
	} else if !strings.Contains(url, "://") {
		url = "http://" + url
	}
	ctx, cancel := context.WithTimeout(ctx, pr.timeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/metrics", nil)
	if err != nil {
		return nil
	}
	transport := &http.Transport{TLSClientConfig: pr.config.TLS, DisableKeepAlives: true}
	resp, err := transport.RoundTrip(r)
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(io.LimitReader(resp.Body, maxMetricsBytes))
	if err != nil || memberMetrics(families).memberID() == 0 {
		return nil
	}
	return families
}

// value returns a gauge's value, or the lowest if it has several series.
func (m memberMetrics) value(name string) (lowest float64, known bool) {
	for _, metric := range m[name].GetMetric() {
		if value := metric.GetGauge().GetValue(); !known || value < lowest {
			lowest, known = value, true
		}
	}
	return lowest, known
}

func (m memberMetrics) isSet(name string) bool {
	value, _ := m.value(name)
	return value == 1
}

// memberID returns the member's ID, or 0 if the metric is missing.
func (m memberMetrics) memberID() (id uint64) {
	for _, metric := range m["etcd_server_id"].GetMetric() {
		id, _ = strconv.ParseUint(labelValue(metric, "server_id"), 16, 64)
	}
	return id
}

// memberName returns a member's name, or "" if the metrics lack it, as before 0.2.0.
func (m memberMetrics) memberName(id uint64) string {
	for _, metric := range m["detcd_member_info"].GetMetric() {
		if labelValue(metric, "member_id") == strconv.FormatUint(id, 16) {
			return labelValue(metric, "member_name")
		}
	}
	return ""
}

func labelValue(metric *dto.Metric, name string) string {
	for _, l := range metric.GetLabel() {
		if l.GetName() == name {
			return l.GetValue()
		}
	}
	return ""
}

// seriesMetrics pairs series of an ActivityResponse with the gauges that can replace them.
var seriesMetrics = [][2]string{
	{"data_bytes", "etcd_mvcc_db_total_size_in_bytes"},
	{"quota_bytes", "etcd_server_quota_backend_bytes"},
	{"disk_free_bytes", "detcd_disk_free_bytes"},
	{"keys", "etcd_debugging_mvcc_keys_total"},
	{"watchers", "etcd_debugging_mvcc_watcher_total"},
	{"unshipped_seconds", "detcd_backup_unshipped_age_seconds"},
}

// toResponses reconstructs partial Status and Activity responses from the metrics.
func (m memberMetrics) toResponses() (*pb.StatusResponse, *inspectpb.ActivityResponse) {
	s := &pb.StatusResponse{
		Header: &pb.ResponseHeader{MemberId: m.memberID()}, IsLearner: m.isSet("etcd_server_is_learner"),
	}
	if m.isSet("etcd_server_is_leader") {
		s.Leader = m.memberID()
	}
	revision, _ := m.value("etcd_debugging_mvcc_current_revision")
	a := &inspectpb.ActivityResponse{Revision: int64(revision)}
	for _, pair := range seriesMetrics {
		if value, known := m.value(pair[1]); known {
			a.Series = append(a.Series, &inspectpb.Series{Name: pair[0], Values: []float64{value}})
		}
	}
	format, _ := m.value("detcd_format_version")
	for _, build := range m["detcd_build_info"].GetMetric() {
		a.Details = &inspectpb.MemberDetails{
			Version: labelValue(build, "version"), Format: uint32(format),
		}
	}
	a.Members = []*inspectpb.Peer{
		{Id: m.memberID(), Name: m.memberName(m.memberID()), Learner: s.IsLearner, Reached: true},
	}
	if foreign, _ := m.value("detcd_foreign_peers"); foreign > 0 {
		a.Problems = append(a.Problems, clusterhealth.OtherHistory("A peer"))
	}
	for _, metric := range m["detcd_unhealthy"].GetMetric() {
		if metric.GetGauge().GetValue() == 1 {
			a.Problems = append(a.Problems, &inspectpb.Problem{
				Text:   clusterhealth.UnhealthyPrefix + labelValue(metric, "cause") + ").",
				Advice: "See docs/monitoring.md#health.", Urgent: true,
			})
		}
	}
	for _, peer := range m["etcd_network_active_peers"].GetMetric() {
		id, _ := strconv.ParseUint(labelValue(peer, "Remote"), 16, 64)
		a.Members = append(a.Members, &inspectpb.Peer{
			Id: id, Name: m.memberName(id), Reached: peer.GetGauge().GetValue() != 0,
		})
		if peer.GetGauge().GetValue() == 0 {
			a.Problems = append(a.Problems, &inspectpb.Problem{
				Text: fmt.Sprintf("Member %s is unreachable.",
					cmp.Or(m.memberName(id), labelValue(peer, "Remote"))),
				Advice: "Start it. If it is running, check the network and the server logs.",
			})
		}
	}
	return s, a
}

// redacted returns the metrics that are safe to include in a report.
func (m memberMetrics) redacted() string {
	var all []*dto.MetricFamily
	for _, name := range slices.Sorted(maps.Keys(m)) {
		all = append(all, m[name])
	}
	return redact.Metrics(all)
}
