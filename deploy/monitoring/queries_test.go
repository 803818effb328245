package monitoring

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/common/model"
	"github.com/prometheus/common/promslog"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
)

// metricsFile lists what members show, with labels. A test in internal/e2e holds it to members that run.
const metricsFile = "../../internal/e2e/testdata/metrics.txt"

var reader = parser.NewParser(parser.Options{})

// Each alert's query names only metrics and labels that are there, and alerts_test.yaml says when the alert fires.
func TestAlerts_AskForWhatIsThere(t *testing.T) {
	groups, errs := rulefmt.ParseFile("../alerts.yaml", false, model.LegacyValidation, reader, promslog.NewNopLogger())
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	tests, err := os.ReadFile("alerts_test.yaml")
	if err != nil {
		t.Fatal(err)
	}
	shown := readMetrics(t)
	for _, g := range groups.Groups {
		for _, r := range g.Rules {
			shown.check(t, r.Alert, r.Expr)
			if !regexp.MustCompile(`alertname(="|: )` + r.Alert + `\b`).Match(tests) {
				t.Errorf("no test says when %s fires", r.Alert)
			}
		}
	}
}

// labelValues is how a dashboard's variable asks for the values of a label.
var labelValues = regexp.MustCompile(`^label_values\((.*), (\w+)\)$`)

func TestDashboards_AskForWhatIsThere(t *testing.T) {
	files, err := filepath.Glob("../grafana/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d dashboards, error %v", len(files), err)
	}
	shown := readMetrics(t)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var dashboard any
		if err := json.Unmarshal(text, &dashboard); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		queries := 0
		eachField(dashboard, func(name, value string) {
			if name == "query" {
				found := labelValues.FindStringSubmatch(value)
				if found == nil {
					return
				}
				value = "sum by (" + found[2] + ") (" + found[1] + ")"
			} else if name != "expr" {
				return
			}
			queries++
			shown.check(t, file, strings.ReplaceAll(value, "$__rate_interval", "5m"))
		})
		if queries < 10 {
			t.Errorf("%s has %d queries", file, queries)
		}
	}
}

// eachField tells of all fields of a JSON document that are strings.
func eachField(v any, tell func(name, value string)) {
	switch v := v.(type) {
	case map[string]any:
		for name, field := range v {
			if text, ok := field.(string); ok {
				tell(name, text)
			}
			eachField(field, tell)
		}
	case []any:
		for _, one := range v {
			eachField(one, tell)
		}
	}
}

// metrics are the labels of each.
type metrics map[string][]string

func readMetrics(t *testing.T) metrics {
	t.Helper()
	text, err := os.ReadFile(metricsFile)
	if err != nil {
		t.Fatal(err)
	}
	all := metrics{ // from Prometheus, the drill's --metrics-file and kube-state-metrics
		"up": {"job", "instance"},
		"detcd_backup_drill_last_success_timestamp_seconds": {"job", "instance"},
		"kube_cronjob_created":                              {"namespace", "cronjob"},
		"kube_cronjob_status_last_successful_time":          {"namespace", "cronjob"},
	}
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		labels := append([]string{"job", "instance"}, words[2:]...)
		if words[0] == "histogram" {
			all[words[1]+"_bucket"] = append([]string{"le"}, labels...)
			all[words[1]+"_sum"], all[words[1]+"_count"] = labels, labels
			continue
		}
		all[words[1]] = labels
	}
	return all
}

// check parses a query, and refuses metrics and labels that no member shows.
func (m metrics) check(t *testing.T, where, query string) {
	t.Helper()
	expr, err := reader.ParseExpr(query)
	if err != nil {
		t.Errorf("%s: %v, in %s", where, err, query)
		return
	}
	parser.Inspect(expr, func(n parser.Node, _ []parser.Node) error {
		switch n := n.(type) {
		case *parser.VectorSelector:
			labels, ok := m[n.Name]
			if !ok {
				t.Errorf("%s: no member shows %s", where, n.Name)
			}
			for _, l := range n.LabelMatchers {
				if l.Name != model.MetricNameLabel && !slices.Contains(labels, l.Name) {
					t.Errorf("%s: %s has no label %s", where, n.Name, l.Name)
				}
			}
		case *parser.AggregateExpr:
			for _, label := range n.Grouping {
				if !n.Without && !slices.Contains(m.labelsIn(n.Expr), label) {
					t.Errorf("%s: nothing has the label %s in %s", where, label, n)
				}
			}
		}
		return nil
	})
}

// labelsIn are the labels of all metrics in a query.
func (m metrics) labelsIn(expr parser.Expr) (all []string) {
	parser.Inspect(expr, func(n parser.Node, _ []parser.Node) error {
		if v, ok := n.(*parser.VectorSelector); ok {
			all = append(all, m[v.Name]...)
		}
		return nil
	})
	return all
}
