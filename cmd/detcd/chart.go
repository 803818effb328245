package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/detcd/detcd/netio/bitnami"
)

// applyChartDefaults applies the flag values from the Helm chart's variables. It runs after
// parseCommandLine, and before parseEnvironment.
func (o options) applyChartDefaults(d bitnami.Defaults) error {
	for name, value := range d.Flags {
		if opt := o[name]; opt.source == fromDefault {
			if err := opt.assign(value, fromDefault); err != nil {
				return fmt.Errorf("invalid value %q for --%s: %w", value, name, err)
			}
		}
	}
	if d.File != "" {
		file := newOptions()
		warnings, err := file.parseFile(d.File)
		if err != nil {
			return err
		}
		d.Warn("loaded the Helm chart's configuration file: " + d.File)
		for _, w := range warnings {
			d.Warn(w)
		}
		for name, opt := range file {
			if opt.source == fromFile && o[name].source != fromCommandLine {
				*o[name] = *opt
			}
		}
	}
	for _, variable := range slices.Sorted(maps.Keys(d.Settings)) {
		opt := o.forChartVariable(variable)
		if opt == nil {
			name := strings.TrimPrefix(variable, "ETCD_CFG_")
			if err := checkProtectiveName(variable, name); err != nil {
				return err
			}
		}
		switch {
		case d.Settings[variable] == "" && (opt == nil || !opt.needsValue()):
		case opt == nil && bitnami.IsSecuritySetting(variable):
			return fmt.Errorf("%s looks like a security setting, but matches no flag: unset it, "+
				"or use the equivalent flag (see --help)", variable)
		case opt == nil:
			d.Warn(variable + " has no effect: unknown setting")
		case opt.source == fromCommandLine && opt.turnsOff(d.Settings[variable]):
			return opt.turnedOffError(variable)
		case opt.source == fromCommandLine:
			d.Warn(fmt.Sprintf("environment variable %s is shadowed by the flag --%s", variable, opt.name))
		default:
			if err := opt.assign(d.Settings[variable], fromFile); err != nil {
				return fmt.Errorf("invalid value %q for %s: %w", d.Settings[variable], variable, err)
			}
			opt.chartVariable = variable
		}
	}
	return nil
}

// forChartVariable returns the flag for an ETCD_CFG_* variable, or nil. The chart's image writes
// most variables into the configuration file under their names, but those with CLIENT_ or PEER_
// into the TLS sections. So ETCD_CFG_CLIENT_CERT_FILE is --cert-file, not --client-cert-file.
func (o options) forChartVariable(variable string) *option {
	name := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, "ETCD_CFG_"), "_", "-"))
	for _, side := range []string{"client", "peer"} {
		section := side + "-transport-security"
		if key, ok := strings.CutPrefix(name, side+"-"); ok {
			flag := flagForKey(section, key)
			if required, _ := requiredSection(flag); required == section && o[flag] != nil {
				return o[flag]
			}
		}
	}
	if name == "version" || name == "config-file" {
		return nil
	}
	return o[name]
}
