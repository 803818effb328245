package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// checkAlerts scrapes the members once, and has promtool evaluate deploy/alerts.yaml as if those
// values had lasted for 12 minutes. It returns an error unless exactly the wanted alerts fire.
func checkAlerts(t *testing.T, promtool string, members []*member, want []string) error {
	type object = map[string]any
	var series, firing []object
	for _, m := range members {
		for name, value := range scrapeAsPrometheus(m) {
			series = append(series, object{"series": name, "values": value + "+0x12"})
		}
	}
	for _, name := range want {
		firing = append(firing, object{"labels": `{alertname="Detcd` + name + `"}`, "value": 1})
	}
	test := must[[]byte](t)(json.Marshal(object{ // JSON is YAML
		"rule_files": []string{must[string](t)(filepath.Abs("../../deploy/alerts.yaml"))},
		"tests": []object{{
			"interval": "1m", "input_series": series,
			"promql_expr_test": []object{{
				"expr":      `group by (alertname) (ALERTS{alertstate="firing"})`,
				"eval_time": "12m", "exp_samples": firing,
			}},
		}},
	}))
	path := filepath.Join(t.TempDir(), "test.yaml")
	noError(t, os.WriteFile(path, test, 0o600))
	return errorOf(output(promtool, "test", "rules", path))
}

// scrapeAsPrometheus returns a member's values by series, with the target labels and "up".
func scrapeAsPrometheus(m *member) map[string]string {
	target := fmt.Sprintf(`{job="detcd",instance=%q,`, m.name)
	text, err := fetch("http://" + m.client + "/metrics")
	if err != nil {
		text = "up 0\n"
	} else {
		text += "up 1\n"
	}
	values := map[string]string{}
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		end := strings.LastIndexByte(line, ' ')
		name, labels, _ := strings.Cut(strings.TrimSuffix(line[:end], "}"), "{")
		values[name+target+labels+"}"] = strings.TrimSpace(line[end:])
	}
	return values
}
