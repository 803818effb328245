package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/detcd/detcd/cmd/internal/parse"
)

// isDetcdSpecific reports whether only detcd has this setting. No etcd deployment depends on etcd's
// leniency for these, so one that is given is never ignored silently.
func (s *spec) isDetcdSpecific() bool { return s.group == groupDetcd }

// canonical checks a value, and returns it in the one spelling that the getters read.
func (k kind) canonical(v string) (string, error) {
	switch k {
	case kindPeriod:
		d, err := parse.Duration(v)
		return d.String(), err
	case kindSize:
		n, err := parse.Size(v)
		return strconv.FormatInt(n, 10), err
	case kindBytes:
		n, err := parse.Bytes(v)
		return strconv.FormatInt(n, 10), err
	}
	return v, k.check(v)
}

// needsValue reports whether an empty value is an error. It is usually an unset variable or a
// missing file, so it must not disable a protection. For etcd's settings, empty means unset.
func (s *spec) needsValue() bool {
	return s.protectsData() || s.isDetcdSpecific() && s.isRestriction()
}

// protectsData reports whether a setting protects data.
func (s *spec) protectsData() bool {
	switch s.name {
	case "backup-to", "backup-keep", "backup-recipient", "retain-log", "follow", "follow-cacert":
		return true
	}
	return false
}

// offValues are the values that "off" stands for. For other kinds it stands for "".
var offValues = map[kind]string{kindBool: "false", kindSize: "-1", kindBytes: "-1", kindPeriod: "0"}

// meansOff reports whether v disables a detcd-specific setting. An override file cannot remove a
// setting, so each needs such a value.
func (s *spec) meansOff(v string) bool {
	return s.isDetcdSpecific() && (strings.EqualFold(v, "off") || s.name == "retain-log" && v == "0")
}

// looksBoolean reports whether v was probably meant to switch a feature on or off.
func looksBoolean(v string) bool {
	return oneOf(strings.ToLower(v), "true", "false", "yes", "no", "on", "0", "1") == nil
}

// requiredFlag returns the setting without which this one has no effect, or "".
func (s *spec) requiredFlag() string {
	switch {
	case strings.HasPrefix(s.name, "follow-"):
		return "follow"
	case strings.HasPrefix(s.name, "backup-") && s.name != "backup-to":
		return "backup-to"
	case s.name == "request-log-prefix":
		return "request-log"
	}
	return ""
}

// resetUnused resets the settings of a feature that is off, and returns warnings. Without
// --backup-to, a variable or key such as ETCD_BACKUP_KEEP may be a cron job's, with any value.
func (o options) resetUnused() (warnings []string) {
	for _, s := range flagTable {
		opt := o[s.name]
		feature := o[s.requiredFlag()]
		if feature == nil || feature.value != "" || opt.source == fromDefault {
			continue
		}
		foreign := feature.name == "backup-to" && opt.source != fromCommandLine
		if !opt.off && !feature.off && !foreign {
			continue // validateDetcdFlags rejects it
		}
		if !opt.off {
			warnings = append(warnings, fmt.Sprintf("--%s (%s) has no effect without --%s",
				s.name, environmentName(s.name), feature.name))
		}
		*opt = option{spec: opt.spec, value: s.def}
	}
	return warnings
}

// validateDetcdFlags rejects detcd-specific settings that would have no effect. Its errors contain
// no secrets.
func (o options) validateDetcdFlags() error {
	blank := func(v string) bool { return strings.TrimSpace(v) == "" }
	for _, s := range flagTable {
		opt := o[s.name]
		v := opt.value
		switch {
		case opt.source == fromDefault || opt.off:
		case opt.parseErr != nil:
			return fmt.Errorf("invalid --%s (%s): %w", s.name, environmentName(s.name), opt.parseErr)
		case s.requiredFlag() != "" && o.getString(s.requiredFlag()) == "":
			return fmt.Errorf("--%s needs --%s: set both, or neither", s.name, s.requiredFlag())
		case (s.name == "backup-to" || s.name == "follow") && looksBoolean(v):
			return fmt.Errorf("--%s (%s) is %q: set a URL, or off to disable it",
				s.name, environmentName(s.name), v)
		case !opt.needsValue():
		case blank(v):
			return fmt.Errorf("--%s (%s) is given but empty: set a value, or off to disable it",
				s.name, environmentName(s.name))
		case s.kind == kindList && slices.ContainsFunc(strings.Split(v, ","), blank):
			return fmt.Errorf("--%s has an empty item: fill it in, or remove it", s.name)
		}
	}
	_, err := o.recoverySource().read()
	return err
}

// parseFileWithDetcdFlags reads --config-file. As in etcd, the file replaces etcd's flags and
// variables. detcd-specific ones still apply. A conflict is an error, as either choice would ignore
// a setting. So is a restriction that the file replaces.
func (o options) parseFileWithDetcdFlags(path string, environ []string) (warnings []string, err error) {
	flagsAndEnv := o.clone()
	warnings, err = flagsAndEnv.parseEnvironment(variablesBesideFile(environ))
	if err != nil {
		return nil, err
	}
	unknown, err := o.parseFile(path)
	if err != nil {
		return nil, err
	}
	for _, s := range flagTable {
		flagOrEnv := flagsAndEnv[s.name]
		switch {
		case s.isDetcdSpecific() && o[s.name].source == fromDefault:
			*o[s.name] = *flagOrEnv
		case o.sameValue(flagsAndEnv, s.name) && (flagOrEnv.parseErr == nil || o[s.name].parseErr != nil):
		case s.isDetcdSpecific() && flagOrEnv.source != fromDefault:
			return nil, fmt.Errorf("%s has one value in %s, and another in a flag or variable: "+
				"remove one of them", s.name, path)
		// The chart copies etcd's ETCD_INITIAL_CLUSTER to ETCD_CFG_*, and a file overrides that.
		case flagOrEnv.chartVariable != "" && s.name != "initial-cluster":
			return nil, fmt.Errorf("%s has no effect beside --config-file: move the setting to %s",
				flagOrEnv.chartVariable, path)
		}
	}
	return append(warnings, unknown...), o.checkReplacedByFile(flagsAndEnv, path)
}

// variablesBesideFile returns the environment entries that a configuration file cannot replace
// silently: those for detcd-specific settings and for restrictions.
func variablesBesideFile(environ []string) (entries []string) {
	for _, entry := range environ {
		if slices.ContainsFunc(flagTable, func(s spec) bool {
			return (s.isDetcdSpecific() || s.isRestriction()) &&
				strings.HasPrefix(entry, environmentName(s.name)+"=")
		}) {
			entries = append(entries, entry)
		}
	}
	return entries
}

// sameValue reports whether a setting has the same value in both sets of options.
func (o options) sameValue(other options, name string) bool {
	if o[name].kind == kindBool {
		return o.getBool(name) == other.getBool(name)
	}
	return slices.Equal(o.getList(name), other.getList(name))
}
