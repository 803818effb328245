package server

import (
	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/netio/build"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/port"
)

// ownMetrics are those that etcd has no names for, about what surrounds the member.
func (s *Server) ownMetrics() []prometheus.Collector {
	version := prometheus.NewGauge(prometheus.GaugeOpts{Name: "detcd_build_info", Help: "Which build of detcd runs: always 1.",
		ConstLabels: prometheus.Labels{"version": build.Version, "commit": build.Commit()}})
	version.Set(1)
	all := []prometheus.Collector{version, &alarmMetrics{s}, &roomMetrics{map[string]port.Disk{"data": s.dir.Snapshots(), "wal": s.dir.WAL()}}}
	all = append(all, memoryMetrics{s.memory})
	certificates := &certificateMetrics{map[string]*tls.Credentials{"peer": s.sockets.tls}}
	if s.clientTLS != nil {
		certificates.ports["client"] = s.clientTLS
	}
	return append(all, certificates)
}

// memoryMetrics are there while something bounds the memory.
type memoryMetrics struct{ memory *memory }

var (
	memoryLimitDesc = prometheus.NewDesc("detcd_memory_limit_bytes",
		"How much memory the member may take. Large reads and new watches are refused when 90 % are in use.", nil, nil)
	memoryInUseDesc = prometheus.NewDesc("detcd_memory_in_use_bytes",
		"How much memory the member needs, garbage aside: what counts against the limit.", nil, nil)
)

// Describe implements prometheus.Collector.
func (memoryMetrics) Describe(c chan<- *prometheus.Desc) {
	c <- memoryLimitDesc
	c <- memoryInUseDesc
}

// Collect implements prometheus.Collector.
func (m memoryMetrics) Collect(c chan<- prometheus.Metric) {
	if limit := m.memory.limit(); limit != unbounded {
		c <- prometheus.MustNewConstMetric(memoryLimitDesc, prometheus.GaugeValue, float64(limit))
		c <- prometheus.MustNewConstMetric(memoryInUseDesc, prometheus.GaugeValue, float64(m.memory.used()))
	}
}

// alarmMetrics counts the members that have raised each alarm, as far as this member knows.
type alarmMetrics struct{ server *Server }

var alarmsDesc = prometheus.NewDesc("detcd_alarms", "How many members have raised the alarm.", []string{"alarm"}, nil)

// Describe implements prometheus.Collector.
func (*alarmMetrics) Describe(c chan<- *prometheus.Desc) { c <- alarmsDesc }

// Collect implements prometheus.Collector.
func (m *alarmMetrics) Collect(c chan<- prometheus.Metric) {
	v := m.server.driver.View()
	defer v.Release()
	raised := map[pb.AlarmType]int{}
	for _, a := range v.Alarms() {
		raised[a.GetAlarm()]++
	}
	for _, kind := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
		c <- prometheus.MustNewConstMetric(alarmsDesc, prometheus.GaugeValue, float64(raised[kind]), kind.String())
	}
}

// roomMetrics says how much room the disks have. One that can't say is left out.
type roomMetrics struct{ disks map[string]port.Disk }

var roomDesc = prometheus.NewDesc("detcd_disk_free_bytes", "How many more bytes fit on the disk of the snapshots (data), and on that of the log (wal). Both may be the same.", []string{"dir"}, nil)

// Describe implements prometheus.Collector.
func (*roomMetrics) Describe(c chan<- *prometheus.Desc) { c <- roomDesc }

// Collect implements prometheus.Collector.
func (m *roomMetrics) Collect(c chan<- prometheus.Metric) {
	for dir, disk := range m.disks {
		if bytes, err := disk.Room(); err == nil {
			c <- prometheus.MustNewConstMetric(roomDesc, prometheus.GaugeValue, float64(bytes), dir)
		}
	}
}

// certificateMetrics says until when others accept this member's certificates.
type certificateMetrics struct{ ports map[string]*tls.Credentials }

var certificateDesc = prometheus.NewDesc("detcd_certificate_expiry_timestamp_seconds",
	"When the first certificate ends that this member shows at a port, or when it dials from there, or the authority that has issued it.", []string{"port"}, nil)

// Describe implements prometheus.Collector.
func (*certificateMetrics) Describe(c chan<- *prometheus.Desc) { c <- certificateDesc }

// Collect implements prometheus.Collector.
func (m *certificateMetrics) Collect(c chan<- prometheus.Metric) {
	for name, credentials := range m.ports {
		if end, shown := credentials.Expires(); shown {
			c <- prometheus.MustNewConstMetric(certificateDesc, prometheus.GaugeValue, float64(end.Unix()), name)
		}
	}
}
