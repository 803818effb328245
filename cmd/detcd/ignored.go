package main

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v2"

	"github.com/detcd/detcd/netio/bitnami"
)

// etcd ignores unknown keys and variables, and flags beside a file. Installers rely on that, so
// detcd does too, with one exception: a setting that restricts access or protects data either takes
// effect, or prevents the start. server.CheckRestrictions applies that rule to the values.

// restrictions are the settings that exclude clients or peers.
var restrictions = []string{
	"client-cert-auth", "trusted-ca-file", "client-crl-file", "client-cert-allowed-cn",
	"client-cert-allowed-hostname", "peer-client-cert-auth", "peer-trusted-ca-file",
	"peer-crl-file", "peer-cert-allowed-cn", "peer-cert-allowed-hostname", "cipher-suites",
	"tls-min-version", "host-whitelist",
}

// chartSwitches are the chart's variables that protect data, written like flags.
var chartSwitches = []string{"root-password", "disaster-recovery", "start-from-snapshot"}

func (s *spec) isRestriction() bool { return slices.Contains(restrictions, s.name) }

// restricts reports whether the option's value excludes anybody.
func (o *option) restricts() bool {
	return o.isRestriction() && !o.isDefault() && o.value != "*"
}

// turnsOff reports whether the option was given without a restriction, and so overrides one that a
// variable's value has.
func (o *option) turnsOff(value string) bool {
	variable := option{spec: o.spec}
	return (o.source == fromCommandLine || o.source == fromFile) && !o.restricts() &&
		variable.assign(value, fromEnvironment) == nil && variable.restricts()
}

func (o *option) turnedOffError(variable string) error {
	by := "ETCD_CFG_* or the chart's configuration file"
	if o.source == fromCommandLine {
		by = "--" + o.name
	}
	return fmt.Errorf("%s restricts access, but %s turns that off: remove one of them", variable, by)
}

// checkAllowedNames refuses a flag or variable that lists no name, as from an unset shell variable.
// etcd then admits nobody, so it must not admit all that the CA has signed. In a file, an empty
// list is etcd's default.
func (o options) checkAllowedNames(names ...string) error {
	for _, name := range names {
		opt := o[name]
		given := opt.source == fromCommandLine || opt.source == fromEnvironment
		if given && len(o.getList(name)) == 0 {
			return fmt.Errorf("--%s (%s) lists no name: add one, or remove the setting", name,
				environmentName(name))
		}
	}
	return nil
}

// includes reports whether the options already have the effect of other's value for a setting.
func (o options) includes(other options, name string) bool {
	side, requiresCertificates := strings.CutSuffix(name, "client-cert-auth")
	return o.sameValue(other, name) ||
		requiresCertificates && o.getString(side+"trusted-ca-file") != ""
}

// checkReplacedByFile returns an error if o, which is from a file, lacks a restriction that the
// flags or variables have.
func (o options) checkReplacedByFile(flagsAndEnv options, path string) error {
	for _, name := range restrictions {
		if flagsAndEnv[name].restricts() && !o.includes(flagsAndEnv, name) {
			return fmt.Errorf("--%s (%s) restricts access, but has no effect beside a configuration "+
				"file: move the setting to %s, or remove it", name, environmentName(name), path)
		}
	}
	return nil
}

// checkIgnoredKeys compares o, which was read from a file, with all keys that the file has. It
// finds those that are misplaced, misspelled or repeated, or in a later YAML document. withOwn
// extends the check from restrictions to detcd's own settings.
func (o options) checkIgnoredKeys(data []byte, withOwn bool) error {
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	for {
		var document yaml.MapSlice
		if decoder.Decode(&document) != nil {
			return nil // the end, or a later document that etcd would not read either
		}
		if err := o.checkSection(fileSection{}, document, withOwn); err != nil {
			return err
		}
	}
}

// fileSection describes a section of any name. The zero value is the top level.
type fileSection struct {
	prefix         string // its own name, for messages
	isTLS, isPeers bool
}

func (s fileSection) enter(key string) fileSection {
	name := strings.ToLower(key)
	return fileSection{
		prefix:  key + ": ",
		isTLS:   s.isTLS || strings.Contains(name, "security") || strings.Contains(name, "tls"),
		isPeers: s.isPeers || strings.Contains(name, "peer"),
	}
}

func (o options) checkSection(section fileSection, items yaml.MapSlice, withOwn bool) error {
	for _, item := range items {
		key := fmt.Sprint(item.Key)
		if inner, ok := item.Value.(yaml.MapSlice); ok {
			if err := o.checkSection(section.enter(key), inner, withOwn); err != nil {
				return err
			}
		} else if advice := o.checkKey(section, key, item.Value, withOwn); advice != "" {
			return fmt.Errorf("the key %q would be ignored: %s", section.prefix+key, advice)
		}
	}
	return nil
}

// checkKey returns advice if a key must not be ignored, but is.
func (o options) checkKey(section fileSection, key string, value any, withOwn bool) string {
	name := section.settingFor(key)
	opt := o[name]
	switch {
	case slices.Contains([]string{"<nil>", "", "false", "[]"}, fmt.Sprint(value)):
		return ""
	case slices.Contains(chartSwitches, name):
		return "use the variable " + environmentName(name)
	case opt == nil && (section.isTLS || section.prefix == "" && bitnami.IsSecuritySetting(environmentName(key))):
		return "it looks like a security setting, but matches none. Correct it, or remove it"
	case opt == nil && withOwn && section.prefix == "" && o.usesFeatureOf(key):
		return "it looks like a setting of a feature in use, but matches none. Correct it, or " +
			"remove it"
	case opt == nil:
		return ""
	}
	isOwn := withOwn && (opt.protectsData() || opt.isDetcdSpecific() && key == name)
	if !isOwn && !opt.isRestriction() {
		return ""
	}
	given := options{name: {spec: opt.spec, value: opt.def}}
	_, err := given.setFromFile("", section.prefix+key, name, value)
	if err == nil && (o.includes(given, name) || !isOwn && !given[name].restricts()) {
		return ""
	}
	if required, key := placeInFile(name); required != "" {
		return fmt.Sprintf("give it once, as %s under %s, or remove it", key, required)
	}
	return fmt.Sprintf("give it once, as %s, not indented, in the first YAML document, or "+
		"remove it", name)
}

// usesFeatureOf reports whether a key begins like the settings of a feature that is on. Beside
// backup-to, a misspelled backup-keep would delete backups early.
func (o options) usesFeatureOf(key string) bool {
	feature := o[(&spec{name: key}).requiredFlag()]
	return feature != nil && feature.value != ""
}

// settingFor returns the setting that a key was meant for, or "".
func (s fileSection) settingFor(key string) string {
	name, hasPeerPrefix := strings.CutPrefix(normalizeName(key), "peer")
	if name == "ca" { // ca-file, until etcd 3.3
		name = "trustedca"
	}
	known := settingsByName
	peer := cmp.Or(known["peer"+name], known["peercert"+name])
	client := cmp.Or(known[name], known["client"+name], known["clientcert"+name])
	if hasPeerPrefix || s.isPeers {
		return cmp.Or(peer, client)
	}
	return cmp.Or(client, peer)
}

// checkProtectiveName returns an error if name, which sets nothing, is another spelling of a
// setting that protects data. Any other unknown variable may belong to another program.
func checkProtectiveName(variable, name string) error {
	intended := settingsByName[normalizeName(name)]
	protects := slices.Contains(chartSwitches, intended) || (&spec{name: intended}).protectsData()
	if protects && variable != environmentName(intended) {
		return fmt.Errorf("unknown variable %s: use %s, or unset it", variable,
			environmentName(intended))
	}
	return nil
}

// checkVariableNames checks an environment from which the chart's variables were removed.
func checkVariableNames(environ []string) error {
	for _, entry := range environ {
		variable, _, _ := strings.Cut(entry, "=")
		if name, ok := strings.CutPrefix(strings.TrimPrefix(variable, "D"), "ETCD_"); ok {
			if err := checkProtectiveName(variable, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// settingsByName maps the normalized names of flags and chart switches to their real ones.
var settingsByName = func() map[string]string {
	settings := map[string]string{}
	for _, name := range chartSwitches {
		settings[normalizeName(name)] = name
	}
	for _, s := range flagTable {
		settings[normalizeName(s.name)] = s.name
	}
	return settings
}()

var separators = strings.NewReplacer("-", "", "_", "", ".", "", " ", "")

// normalizeName removes case, separators, a plural and the suffix "file".
func normalizeName(name string) string {
	name = strings.TrimSuffix(separators.Replace(strings.ToLower(name)), "file")
	return strings.TrimSuffix(name, "s")
}
