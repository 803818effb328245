package bitnami

import (
	"fmt"
	"slices"
	"strings"
)

// switches are the yes/no variables that enable a feature.
var switches = []struct {
	name         string
	protectsData bool     // if off by mistake, the cluster would start empty
	dependents   []string // variables that have no effect without it
}{
	{"ETCD_ON_K8S", false, []string{"ETCD_CLUSTER_DOMAIN"}},
	{"ETCD_DISASTER_RECOVERY", true, []string{"ETCD_SNAPSHOTS_DIR"}},
	{"ETCD_START_FROM_SNAPSHOT", true,
		[]string{"ETCD_INIT_SNAPSHOT_FILENAME", "ETCD_INIT_SNAPSHOTS_DIR"}},
	{"ETCD_INIT_SNAPSHOT_KEEP_REVISIONS", false, nil},
}

// checkSwitches rejects a switch that is neither on nor off. A dependent variable without its
// switch only gets a warning, as other programs use such names too.
func checkSwitches(values map[string]string) (warnings []string, err error) {
	for _, s := range switches {
		value, isSet := values[s.name]
		if isYes(value) || isNo(value) {
			continue
		}
		if value != "" || isSet && s.protectsData {
			return nil, fmt.Errorf("%s=%q: set it to yes or no", s.name, value)
		}
		for _, dependent := range s.dependents {
			if values[dependent] != "" {
				warnings = append(warnings, dependent+" has no effect without "+s.name+"=yes")
			}
		}
	}
	return warnings, nil
}

func isNo(value string) bool {
	return slices.Contains([]string{"no", "n", "false", "off", "0"}, strings.ToLower(value))
}
