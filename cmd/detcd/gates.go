package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// gate is one of etcd's feature gates. Most have no effect in detcd: a non-default value is
// accepted with a warning that gives the reason.
type gate struct {
	name string
	def  bool
	help string // why it has no effect; empty if it is supported
}

// Gates as of etcd 3.7. AllAlpha and AllBeta stand for all gates of a stage.
var gates = []gate{
	{"AllAlpha", false, "set each alpha gate by name"},
	{"AllBeta", false, "beta features are not configurable"},
	{"CompactHashCheck", false, ""},
	{"FastLeaseKeepAlive", true, "a lease renewal waits only for the leader to confirm its " +
		"leadership"},
	{"InitialCorruptCheck", false, ""},
	{"LeaseCheckpoint", false, "a lease is checkpointed after 5 minutes without renewal"},
	{"LeaseCheckpointPersist", false, "a lease is checkpointed after 5 minutes without renewal"},
	{"PriorityRequest", false, "administrative requests always have priority"},
	{"SetMemberLocalAddr", false, ""},
	{"StopGRPCServiceOnDefrag", false, "defragmentation does not interrupt the service"},
	{"TxnModeWriteWithSharedBuffer", true, reasonNoBackend},
}

// parseGates parses Name=true|false,... If a gate is repeated, the last value wins.
func parseGates(text string) (map[string]bool, error) {
	values := map[string]bool{}
	for entry := range strings.SplitSeq(text, ",") {
		entry = strings.TrimSpace(entry)
		if entry == "" {
			continue
		}
		name, value, found := strings.Cut(entry, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		if !found {
			return nil, fmt.Errorf("missing bool value for %s", name)
		}
		on, err := strconv.ParseBool(value)
		if err != nil {
			return nil, fmt.Errorf("invalid value of %s=%s, err: %w", name, value, err)
		}
		if findGate(name) == nil {
			return nil, fmt.Errorf("unrecognized feature gate: %s", name)
		}
		values[name] = on
	}
	return values, nil
}

// checkGates is like checkSupport for --feature-gates.
func (o options) checkGates() (warnings []string, err error) {
	values, err := parseGates(o.getString("feature-gates"))
	if err != nil {
		return nil, err
	}
	if values["LeaseCheckpointPersist"] && !values["LeaseCheckpoint"] && !values["AllAlpha"] {
		return nil, errors.New("enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint")
	}
	for _, g := range gates {
		if on, isSet := values[g.name]; isSet && on != g.def && g.help != "" {
			warnings = append(warnings, fmt.Sprintf("--feature-gates=%s=%t has no effect: %s", g.name, on, g.help))
		}
	}
	return warnings, nil
}

// gateEnabled reports whether a gate is on.
func (o options) gateEnabled(name string) bool {
	values, _ := parseGates(o.getString("feature-gates")) // already validated
	if on, isSet := values[name]; isSet {
		return on
	}
	return findGate(name).def
}

func findGate(name string) *gate {
	for i := range gates {
		if gates[i].name == name {
			return &gates[i]
		}
	}
	return nil
}
