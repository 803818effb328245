package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/detcd/detcd/cmd/internal/parse"
)

// own reports whether a setting is detcd's own. No etcd deployment depends on etcd's leniency for
// these, so one that is given is never ignored silently.
func (s *spec) own() bool { return s.group == groupOwn }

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

// protects reports whether a setting protects data. An empty value is usually an unset variable or
// a missing file, so it must not switch the protection off.
func (s *spec) protects() bool {
	switch s.name {
	case "backup-to", "backup-keep", "backup-recipient", "retain-log", "follow", "follow-cacert":
		return true
	}
	return false
}

// offValues are the values that "off" stands for. For other kinds it is the empty one.
var offValues = map[kind]string{kindBool: "false", kindSize: "-1", kindBytes: "-1", kindPeriod: "0"}

// meansOff reports whether v disables an own setting. An override file cannot remove a setting, so
// each needs such a value.
func (s *spec) meansOff(v string) bool {
	return s.own() && (strings.EqualFold(v, "off") || s.name == "retain-log" && v == "0")
}

// requires returns the setting without which this one has no effect, or "".
func (s *spec) requires() string {
	switch {
	case strings.HasPrefix(s.name, "follow-"):
		return "follow"
	case strings.HasPrefix(s.name, "backup-") && s.name != "backup-to":
		return "backup-to"
	}
	return ""
}

// dropUnused resets the settings of a feature that is off, and returns warnings. Without
// --backup-to, a variable or key such as ETCD_BACKUP_KEEP may be a cron job's, with any value.
func (o options) dropUnused() (warnings []string) {
	for _, s := range table {
		opt := o[s.name]
		feature := o[s.requires()]
		if feature == nil || feature.value != "" || opt.from == fromDefault {
			continue
		}
		foreign := feature.name == "backup-to" && opt.from != fromCommandLine
		if !opt.off && !feature.off && !foreign {
			continue // validateOwn refuses it
		}
		if !opt.off {
			warnings = append(warnings, fmt.Sprintf("--%s (%s) has no effect without --%s",
				s.name, environmentName(s.name), feature.name))
		}
		*opt = option{spec: opt.spec, value: s.def}
	}
	return warnings
}

// validateOwn refuses own settings that would have no effect. It repeats no secret.
func (o options) validateOwn() error {
	blank := func(v string) bool { return strings.TrimSpace(v) == "" }
	for _, s := range table {
		opt := o[s.name]
		v := opt.value
		switch {
		case opt.from == fromDefault || opt.off:
		case opt.invalid != nil:
			return fmt.Errorf("invalid --%s (%s): %w", s.name, environmentName(s.name), opt.invalid)
		case s.requires() != "" && o.text(s.requires()) == "":
			return fmt.Errorf("--%s needs --%s: set both, or neither", s.name, s.requires())
		case !s.protects():
		case blank(v):
			return fmt.Errorf("--%s (%s) is given but empty: set a value, or off to disable it",
				s.name, environmentName(s.name))
		case s.kind == kindList && slices.ContainsFunc(strings.Split(v, ","), blank):
			return fmt.Errorf("--%s has an empty item: fill it in, or remove it", s.name)
		}
	}
	if o.is("ui") && !o.is("enable-grpc-gateway") {
		return errors.New("--ui needs --enable-grpc-gateway: enable that, or remove --ui")
	}
	return nil
}

// parseFileAndOwn reads --config-file. As in etcd, the file replaces etcd's flags and variables.
// detcd's own still apply. A conflict is refused, as either choice would ignore a setting.
func (o options) parseFileAndOwn(path string, environ []string) (warnings []string, err error) {
	outside := options{}
	for name, opt := range o {
		outside[name] = new(*opt)
	}
	warnings, err = outside.parseEnvironment(ownVariables(environ))
	if err != nil {
		return nil, err
	}
	unknown, err := o.parseFile(path)
	if err != nil {
		return nil, err
	}
	for _, s := range table {
		given := outside[s.name]
		switch {
		case s.own() && o[s.name].from == fromDefault:
			*o[s.name] = *given
		case o.agrees(outside, s.name) && (given.invalid == nil || o[s.name].invalid != nil):
		case s.own() && given.from != fromDefault:
			return nil, fmt.Errorf("%s has one value in %s, and another in a flag or variable: "+
				"remove one of them", s.name, path)
		// The chart copies etcd's ETCD_INITIAL_CLUSTER to ETCD_CFG_*, and a file overrides that.
		case given.chartVariable != "" && s.name != "initial-cluster":
			return nil, fmt.Errorf("%s has no effect beside --config-file: move the setting to %s",
				given.chartVariable, path)
		}
	}
	return append(warnings, unknown...), nil
}

// ownVariables returns the entries of an environment that are detcd's own settings.
func ownVariables(environ []string) (own []string) {
	for _, entry := range environ {
		if slices.ContainsFunc(table, func(s spec) bool {
			return s.own() && strings.HasPrefix(entry, environmentName(s.name)+"=")
		}) {
			own = append(own, entry)
		}
	}
	return own
}

// agrees reports whether a setting has the same value in both sets of options.
func (o options) agrees(other options, name string) bool {
	if o[name].kind == kindBool {
		return o.is(name) == other.is(name)
	}
	return slices.Equal(o.list(name), other.list(name))
}
