package cluster

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// DiskBytes returns the size of the member's files, except those that a repair has set aside.
func (m *Member) DiskBytes() (sum int64) {
	for _, f := range listFiles(filepath.Join(m.Dir, "member")) {
		sum += f.bytes
	}
	return sum
}

// Memory returns the process's current and peak RSS. File-backed pages are excluded, as the kernel
// reclaims them before an OOM kill. Both are 0 for a stopped member, outside Linux, and with the
// race detector.
func (m *Member) Memory() (current, peak int64) {
	if p := m.running(); p != nil && !m.race.Load() {
		return memoryOf(p.Pid)
	}
	return 0, 0
}

// ResourceUsage is the resource usage of a process.
type ResourceUsage struct {
	Goroutines, Descriptors, HeapBytes int64
}

// ResourceUsage forces a garbage collection, and returns the member's resource usage.
func (m *Member) ResourceUsage() (ResourceUsage, error) {
	for range 2 { // pools are emptied by the second collection
		if _, err := m.httpGet("/debug/pprof/heap?gc=1"); err != nil {
			return ResourceUsage{}, err
		}
	}
	families, err := m.metrics()
	if err != nil {
		return ResourceUsage{}, err
	}
	gauge := func(name string) (sum int64) {
		for _, metric := range families[name].GetMetric() {
			sum += int64(metric.GetGauge().GetValue())
		}
		return sum
	}
	h := ResourceUsage{gauge("go_goroutines"), gauge("process_open_fds"),
		gauge("go_memstats_heap_alloc_bytes")}
	if h.Goroutines == 0 || h.HeapBytes == 0 {
		return h, fmt.Errorf("the metrics of %s lack the goroutine count or the heap size", m.Name)
	}
	return h, nil
}

// BackupLag returns the backup lag: the age of the oldest entry that is not known to be uploaded.
func (m *Member) BackupLag() (time.Duration, error) {
	const name = "detcd_backup_unshipped_age_seconds"
	families, err := m.metrics()
	if err != nil {
		return 0, err
	}
	lines := families[name].GetMetric()
	if len(lines) != 1 {
		return 0, fmt.Errorf("the metrics of %s have %d lines of %s", m.Name, len(lines), name)
	}
	return time.Duration(lines[0].GetGauge().GetValue() * float64(time.Second)), nil
}

// BackupSeries returns the cluster's backup series, as the member knows it.
func (m *Member) BackupSeries() (string, error) {
	const name = "detcd_backup_series_info"
	families, err := m.metrics()
	if err != nil {
		return "", err
	}
	lines := families[name].GetMetric()
	if len(lines) != 1 {
		return "", fmt.Errorf("the metrics of %s have %d lines of %s", m.Name, len(lines), name)
	}
	return lines[0].GetLabel()[0].GetValue(), nil
}

func (m *Member) metrics() (map[string]*dto.MetricFamily, error) {
	text, err := m.httpGet("/metrics")
	if err != nil {
		return nil, err
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("the metrics of %s: %w", m.Name, err)
	}
	return families, nil
}

// SaveProfiles saves the member's goroutines, heap profile and metrics next to its log. It gives up
// at the first error.
func (m *Member) SaveProfiles() {
	for suffix, path := range map[string]string{".goroutines": "/debug/pprof/goroutine?debug=1",
		".heap": "/debug/pprof/heap", ".metrics": "/metrics"} {
		text, err := m.httpGet(path)
		if err != nil || os.WriteFile(m.Dir+suffix, text, 0o600) != nil {
			return
		}
	}
}

func (m *Member) httpGet(path string) ([]byte, error) {
	resp, err := m.cluster.httpClient.Get(m.cluster.url(m.Client) + path)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s of %s: %s", path, m.Name, resp.Status)
	}
	return io.ReadAll(resp.Body)
}
