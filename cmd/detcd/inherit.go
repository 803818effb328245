package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/detcd/detcd/cmd/internal/migrate"
)

// inheritance is the settings that a running etcd has taken from its arguments, environment and
// configuration file. Those that only detcd would act on are left out.
type inheritance struct {
	options
	process  *migrate.Process
	servesV2 bool
	// notes has a line for each setting that was changed or dropped. A dropped value is not shown,
	// as it may be a secret.
	notes []string
}

// retiredFlags are the flags of etcd 3.4 and 3.5 that etcd 3.7 and detcd lack. The value tells
// whether one is boolean.
var retiredFlags = map[string]bool{
	"debug": true, "enable-v2": true, "discovery": false, "discovery-proxy": false,
	"log-output": false, "log-package-levels": false, "proxy": false, "proxy-dial-timeout": false,
	"proxy-failure-wait": false, "proxy-read-timeout": false, "proxy-refresh-interval": false,
	"proxy-write-timeout": false,
}

// readSettings applies etcd's precedence: a configuration file replaces everything else, and a flag
// overrides its variable.
func readSettings(p *migrate.Process) (*inheritance, error) {
	in := &inheritance{options: newOptions(), process: p}
	fs := in.flagSet(io.Discard)
	retired := map[string]string{}
	for name, boolean := range retiredFlags {
		define := fs.Func
		if boolean {
			define = fs.BoolFunc
		}
		define(name, "", func(v string) error { retired[name] = v; return nil })
	}
	if err := fs.Parse(p.Args); err != nil {
		return nil, fmt.Errorf("detcd cannot take etcd's arguments: %w. Restart etcd without that",
			err)
	}
	var err error
	if file := cmp.Or(in.getString("config-file"), p.Getenv("ETCD_CONFIG_FILE")); file != "" {
		err = in.readFile(file)
	} else {
		for _, name := range slices.Sorted(maps.Keys(retired)) {
			in.dropUnknown("--"+name, name, retired[name])
		}
		err = in.readEnvironment()
	}
	if err != nil {
		return nil, err
	}
	return in, in.resolveAliases()
}

func (in *inheritance) readEnvironment() error {
	var known []string
	for _, entry := range in.process.Environ {
		variable, value, _ := strings.Cut(entry, "=")
		name := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, "ETCD_"), "_", "-"))
		switch {
		case !strings.HasPrefix(variable, "ETCD_"):
		case in.isEtcds(name) && variable == environmentName(name):
			known = append(known, entry)
		default:
			in.dropUnknown(variable, name, value)
		}
	}
	warnings, err := in.parseEnvironment(known)
	in.warn(warnings)
	return err
}

// readFile can only read the file as it is now. etcd may have read an earlier version.
func (in *inheritance) readFile(path string) error {
	in.notes = append(in.notes, fmt.Sprintf("Read %s as it is now.", in.process.Abs(path)))
	for _, s := range flagTable {
		given := in.options[s.name].source != fromDefault ||
			in.process.Getenv(environmentName(s.name)) != ""
		if given && s.name != "config-file" {
			in.drop("the flag or variable "+s.name, "etcd ignores it beside a configuration file")
		}
	}
	flagsAndEnv := in.clone()
	if _, err := flagsAndEnv.parseEnvironment(in.restrictionVariables()); err != nil {
		return err
	}
	data, written, err := readConfigFile(in.process.HostPath(path))
	if err != nil {
		return fmt.Errorf("etcd's configuration file %s: %w", path, err)
	}
	keys := map[string]any{}
	for _, key := range sortedKeys(written) {
		name := strings.ToLower(key)
		if _, isSection := sections[name]; isSection || in.isEtcds(name) {
			keys[name] = written[key]
		} else if written[key] != nil {
			in.dropUnknown(key, name, fmt.Sprint(written[key]))
		}
	}
	warnings, err := in.setFromKeys(path, keys)
	if err != nil {
		return err
	}
	for _, w := range warnings {
		in.notes = append(in.notes, "Dropped: "+w+".")
	}
	err = cmp.Or(in.checkIgnoredKeys(data, false), in.checkReplacedByFile(flagsAndEnv, path))
	if err != nil {
		return fmt.Errorf("%s: %w. Then restart etcd", path, err)
	}
	return nil
}

// restrictionVariables returns etcd's variables that restrict access.
func (in *inheritance) restrictionVariables() (entries []string) {
	for _, name := range restrictions {
		variable := environmentName(name)
		if in.isEtcds(name) {
			entries = append(entries, variable+"="+in.process.Getenv(variable))
		}
	}
	return entries
}

// isEtcds reports whether both etcd and detcd have a setting.
func (in *inheritance) isEtcds(name string) bool {
	opt := in.options[name]
	return opt != nil && !opt.isDetcdSpecific() && name != "version"
}

func (in *inheritance) dropUnknown(written, name, value string) {
	if name == "enable-v2" {
		enabled, _ := strconv.ParseBool(value) // etcd has accepted or ignored it
		in.servesV2 = in.servesV2 || enabled
	}
	in.drop(written, "etcd 3.7 has no such setting")
}

func (in *inheritance) drop(what, why string) {
	in.notes = append(in.notes, fmt.Sprintf("Dropped: %s (%s).", what, why))
}

func (in *inheritance) warn(warnings []string) {
	for _, w := range warnings {
		in.notes = append(in.notes, "Warning: "+w+".")
	}
}

// dataDir returns etcd's data directory.
func (in *inheritance) dataDir() string {
	return in.process.Abs(cmp.Or(in.getString("data-dir"), in.getString("name")+".etcd"))
}
