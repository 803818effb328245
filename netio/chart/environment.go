// Package chart gives a member what the image of the widely used chart for etcd (bitnami/etcd) makes of its environment. There a script reads these variables, starts
// the server a first time, and calls etcdctl. Here is neither a shell nor a second program, so the member does it itself. docs/helm-chart.md lists the names.
//
// Concurrency: an Environment belongs to one goroutine; a Protector may have another.
package chart

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Where that image keeps things, unless it is told otherwise.
const (
	volume       = "/bitnami/etcd"
	initialDir   = "/init-snapshot"
	snapshotsDir = "/snapshots"
)

// configuration is where that image looks for a configuration file, and where its pages have said
// that it looks. Only tests change it.
var configuration = []string{"/opt/bitnami/etcd/conf/etcd.yaml", "/opt/bitnami/etcd/conf/etcd.conf.yml"}

// Environment is what the variables say. A nil one says nothing: none of the names is set.
type Environment struct {
	// password is that of the user root; empty: everybody may do all.
	password string
	// kubernetes says that the member is a pod of a StatefulSet. The pods are reached at NAME.domain.
	kubernetes       bool
	pod, set, domain string
	// snapshot is a file that a cluster without data begins with; empty: it begins empty. snapshots is a directory whose newest snapshot comes before that; empty: none does.
	snapshot, snapshots string
	// image says that the environment is made for that image: it demands one of two names.
	image bool
	// file is a configuration file; empty: there is none. settings are values by their variables,
	// ETCD_CFG_*.
	file     string
	settings map[string]string
	// moot are the names that are set and have no meaning here.
	moot     []string
	warnings []string
}

// variables are the names that have a meaning here.
var variables = []string{
	"ALLOW_NONE_AUTHENTICATION", "ETCD_ROOT_PASSWORD",
	"ETCD_ON_K8S", "ETCD_CLUSTER_DOMAIN", "ETCD_START_FROM_SNAPSHOT", "ETCD_INIT_SNAPSHOT_FILENAME", "ETCD_INIT_SNAPSHOTS_DIR",
	"ETCD_DISASTER_RECOVERY", "ETCD_SNAPSHOTS_DIR",
}

// setting begins the variables that the image writes into etcd's configuration file:
// ETCD_CFG_MAX_TXN_OPS becomes max-txn-ops there.
const setting = "ETCD_CFG_"

// filed are the variables whose value may lie in a file, which NAME_FILE names.
var filed = []string{
	"ALLOW_NONE_AUTHENTICATION", "ETCD_ROOT_PASSWORD", "ETCD_CLUSTER_DOMAIN", "ETCD_START_FROM_SNAPSHOT", "ETCD_DISASTER_RECOVERY", "ETCD_ON_K8S",
	"ETCD_INIT_SNAPSHOT_FILENAME", "ETCD_INIT_SNAPSHOTS_DIR", "ETCD_SNAPSHOTS_DIR", "ETCD_SNAPSHOT_HISTORY_LIMIT", "ETCD_PREUPGRADE_START_DELAY", "ETCD_EXTRA_AUTH_FLAGS",
	"ETCD_NAME", "ETCD_LOG_LEVEL", "ETCD_LISTEN_CLIENT_URLS", "ETCD_ADVERTISE_CLIENT_URLS", "ETCD_LISTEN_PEER_URLS", "ETCD_INITIAL_ADVERTISE_PEER_URLS",
	"ETCD_INITIAL_CLUSTER", "ETCD_INITIAL_CLUSTER_STATE", "ETCD_INITIAL_CLUSTER_TOKEN",
	"ETCD_AUTO_TLS", "ETCD_CERT_FILE", "ETCD_KEY_FILE", "ETCD_TRUSTED_CA_FILE", "ETCD_CLIENT_CERT_AUTH", "ETCD_PEER_AUTO_TLS",
}

// Guards says whether a variable seems to be about who gets in. A member that can't do what such a
// one says must not start without it.
func Guards(variable string) bool {
	return slices.ContainsFunc([]string{"AUTH", "PASSWORD", "CERT", "KEY_FILE", "CA_FILE", "CRL", "TLS", "CIPHER", "ALLOW", "TRUST"}, func(part string) bool {
		return strings.Contains(variable, part)
	})
}

// without are those that are about the image's scripts and directories.
var without = []string{
	"BITNAMI_DEBUG", "ETCD_SNAPSHOT_HISTORY_LIMIT", "ETCD_DISABLE_STORE_MEMBER_ID", "ETCD_DISABLE_PRESTOP", "ETCD_PREUPGRADE_START_DELAY", "ETCD_EXTRA_AUTH_FLAGS",
	"ETCD_BASE_DIR", "ETCD_VOLUME_DIR", "ETCD_BIN_DIR", "ETCD_CONF_DIR", "ETCD_DEFAULT_CONF_DIR", "ETCD_TMP_DIR", "ETCD_CONF_FILE", "ETCD_NEW_MEMBERS_ENV_FILE",
	"ETCD_DAEMON_USER", "ETCD_DAEMON_GROUP", "ETCD_PID_FILE",
}

// Read takes the chart's variables out of an environment. rest are the others. The environment is
// nil if none of the names is set. It returns an error where the image would not start either, and
// where the member would let in whom it should not.
func Read(environ []string) (e *Environment, rest []string, err error) {
	wantsPassword := slices.ContainsFunc(environ, func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return strings.TrimSuffix(name, "_FILE") == "ETCD_ROOT_PASSWORD"
	})
	environ, err = readFiled(environ)
	if err != nil {
		return nil, nil, err
	}
	set, settings := map[string]string{}, map[string]string{}
	var moot []string
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		switch {
		case slices.Contains(variables, name):
			set[name] = value
		case strings.HasPrefix(name, setting):
			settings[name] = value
		case slices.Contains(without, name):
			moot = append(moot, name)
		default:
			rest = append(rest, entry)
			if strings.HasPrefix(name, "MY_") || name == "ETCD_INITIAL_CLUSTER" { // too common names to be taken for the chart's by themselves
				set[name] = value
			}
		}
	}
	warnings, err := checkSwitches(set)
	if err != nil {
		return nil, nil, err
	}
	if wantsPassword && set["ETCD_ROOT_PASSWORD"] == "" && !yes(set["ALLOW_NONE_AUTHENTICATION"]) {
		return nil, nil, errors.New("the password in ETCD_ROOT_PASSWORD or ETCD_ROOT_PASSWORD_FILE " +
			"is empty: set one, or set ALLOW_NONE_AUTHENTICATION=yes to run without authentication")
	}
	if !slices.ContainsFunc(variables, func(name string) bool { return set[name] != "" }) && len(moot)+len(settings) == 0 {
		return nil, rest, nil
	}
	slices.Sort(moot)
	e = &Environment{
		password: set["ETCD_ROOT_PASSWORD"], kubernetes: yes(set["ETCD_ON_K8S"]), pod: set["MY_POD_NAME"], set: set["MY_STS_NAME"], domain: set["ETCD_CLUSTER_DOMAIN"],
		settings: settings, moot: moot, warnings: warnings,
	}
	if i := slices.IndexFunc(configuration, isFile); i >= 0 {
		e.file = configuration[i]
	}
	if cluster := set["ETCD_INITIAL_CLUSTER"]; cluster != "" && (e.file != "" || settings[setting+"INITIAL_CLUSTER"] != "") {
		settings[setting+"INITIAL_CLUSTER"] = cluster // the image, too, has it count more than the file
	}
	allowed := set["ALLOW_NONE_AUTHENTICATION"]
	if e.password == "" && allowed != "" && !yes(allowed) {
		return nil, nil, errors.New("ALLOW_NONE_AUTHENTICATION=" + allowed + " requires a " +
			"password, but neither ETCD_ROOT_PASSWORD nor ETCD_ROOT_PASSWORD_FILE sets one")
	}
	e.image = e.password != "" || allowed != ""
	if yes(set["ETCD_START_FROM_SNAPSHOT"]) {
		e.snapshot = filepath.Join(or(set["ETCD_INIT_SNAPSHOTS_DIR"], initialDir), set["ETCD_INIT_SNAPSHOT_FILENAME"])
		if !isFile(e.snapshot) {
			return nil, nil, fmt.Errorf("ETCD_START_FROM_SNAPSHOT: snapshot %s not found; check "+
				"ETCD_INIT_SNAPSHOT_FILENAME and ETCD_INIT_SNAPSHOTS_DIR", e.snapshot)
		}
	}
	if yes(set["ETCD_DISASTER_RECOVERY"]) {
		e.snapshots = or(set["ETCD_SNAPSHOTS_DIR"], snapshotsDir)
	}
	return e, rest, nil
}

// readFiled puts the values that lie in files into the environment.
func readFiled(environ []string) (full []string, err error) {
	hasPassword := slices.ContainsFunc(environ, func(entry string) bool {
		name, value, _ := strings.Cut(entry, "=")
		return name == "ETCD_ROOT_PASSWORD" && value != ""
	})
	set := map[string]string{}
	for _, entry := range environ {
		name, file, _ := strings.Cut(entry, "=")
		name, isFiled := strings.CutSuffix(name, "_FILE")
		if !isFiled || !slices.Contains(filed, name) || file == "" {
			continue
		}
		text, err := os.ReadFile(file)
		value := strings.TrimRight(string(text), "\r\n")
		switch {
		case value != "" && err == nil, slices.Contains(without, name):
			set[name] = value
		case err != nil:
			return nil, fmt.Errorf("%s_FILE: %w", name, err)
		case name != "ETCD_ROOT_PASSWORD" || hasPassword: // else Read decides whether one is needed
			return nil, fmt.Errorf("%s_FILE: %s is empty: write the value there, or unset "+
				"the variable", name, file)
		}
	}
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		bare, isFiled := strings.CutSuffix(name, "_FILE")
		if _, replaced := set[name]; !replaced && !(isFiled && slices.Contains(filed, bare)) {
			full = append(full, entry)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		full = append(full, name+"="+set[name])
	}
	return full, nil
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func yes(value string) bool {
	return slices.Contains([]string{"yes", "true", "1"}, strings.ToLower(value))
}

func or(value, otherwise string) string {
	if value != "" {
		return value
	}
	return otherwise
}

// Defaults is what the flags are unless the command line says otherwise.
type Defaults struct {
	// Flags are values by the flag's name. Variables of the environment come before them.
	Flags map[string]string
	// File, unless empty, is a configuration file. It comes before the environment, which says what
	// it leaves open.
	File string
	// Settings are values by variables ETCD_CFG_*. They come before the file.
	Settings map[string]string
	// Warn takes what is to be logged once there is a log.
	Warn func(string)
}

// Defaults says so.
func (e *Environment) Defaults() Defaults {
	if e == nil {
		return Defaults{}
	}
	flags := map[string]string{}
	if e.image {
		flags["listen-client-urls"] = "http://0.0.0.0:2379"
		if info, err := os.Stat(volume); err == nil && info.IsDir() {
			flags["data-dir"] = volume + "/data"
		}
	}
	if e.kubernetes {
		// A pod that has lost its volume comes back as a new member, and one that was added is promoted. The image's script does so.
		flags["repair-from-peers"], flags["learner-auto-promote"] = "true", "true"
		if e.pod != "" {
			flags["name"] = e.pod
		}
	}
	return Defaults{Flags: flags, File: e.file, Settings: e.settings, Warn: func(w string) { e.warnings = append(e.warnings, w) }}
}

// Warnings say what was set in vain.
func (e *Environment) Warnings() []string {
	if e == nil {
		return nil
	}
	if len(e.moot) == 0 {
		return e.warnings
	}
	return append(slices.Clone(e.warnings), "these variables have no effect without the scripts "+
		"of the chart's image: "+strings.Join(e.moot, ", "))
}
