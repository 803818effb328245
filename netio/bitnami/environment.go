// Package bitnami implements the environment variables of the bitnami/etcd Helm chart's image. That
// image has a script that reads them, starts the server once, and calls etcdctl. detcd's image has
// no shell, so the member does this itself. docs/helm-chart.md lists the variables.
//
// Concurrency: an Environment belongs to one goroutine; an AuthEnabler may run in another.
package bitnami

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/detcd/detcd/netio/password"
)

// Default directories of the chart's image.
const (
	volumeDir       = "/bitnami/etcd"
	initSnapshotDir = "/init-snapshot"
	snapshotsDir    = "/snapshots"
)

// configFiles are the image's actual and documented configuration file paths. Only tests change it.
var configFiles = []string{"/opt/bitnami/etcd/conf/etcd.yaml", "/opt/bitnami/etcd/conf/etcd.conf.yml"}

// Environment holds the chart's variables. It is nil if none is set.
type Environment struct {
	// password is root's password. If it is empty, the member does not enable authentication.
	password string
	// onKubernetes is set if the member is a StatefulSet's pod. Pods are reached at NAME.domain.
	onKubernetes             bool
	pod, statefulSet, domain string
	// initSnapshot is a file from which a new cluster is restored. The newest snapshot in
	// snapshotDir takes precedence. Both may be empty.
	initSnapshot, snapshotDir string
	// keepRevisions is set if initSnapshot is that of a migration, and lacks no write.
	keepRevisions bool
	// sawCluster is set if the last start has left a recovery to join a running cluster.
	sawCluster bool
	// useImageDefaults is set if there is a root password or ALLOW_NONE_AUTHENTICATION. The chart's
	// image requires one of the two.
	useImageDefaults bool
	// configFile may be empty. settings maps ETCD_CFG_* variables to their values.
	configFile string
	settings   map[string]string
	// ignored are the variables that are set but have no effect.
	ignored  []string
	warnings []string
}

var supportedVariables = []string{
	"ALLOW_NONE_AUTHENTICATION", "ETCD_ROOT_PASSWORD",
	"ETCD_ON_K8S", "ETCD_CLUSTER_DOMAIN", "ETCD_START_FROM_SNAPSHOT", "ETCD_INIT_SNAPSHOT_FILENAME", "ETCD_INIT_SNAPSHOTS_DIR",
	"ETCD_DISASTER_RECOVERY", "ETCD_SNAPSHOTS_DIR", "ETCD_INIT_SNAPSHOT_KEEP_REVISIONS",
}

// settingPrefix marks the variables that the image writes into etcd's configuration file:
// ETCD_CFG_MAX_TXN_OPS becomes max-txn-ops.
const settingPrefix = "ETCD_CFG_"

// fileVariables may be read from the file that NAME_FILE names.
var fileVariables = []string{
	"ALLOW_NONE_AUTHENTICATION", "ETCD_ROOT_PASSWORD", "ETCD_CLUSTER_DOMAIN", "ETCD_START_FROM_SNAPSHOT", "ETCD_DISASTER_RECOVERY", "ETCD_ON_K8S",
	"ETCD_INIT_SNAPSHOT_FILENAME", "ETCD_INIT_SNAPSHOTS_DIR", "ETCD_SNAPSHOTS_DIR", "ETCD_SNAPSHOT_HISTORY_LIMIT", "ETCD_PREUPGRADE_START_DELAY", "ETCD_EXTRA_AUTH_FLAGS",
	"ETCD_INIT_SNAPSHOT_KEEP_REVISIONS",
	"ETCD_NAME", "ETCD_LOG_LEVEL", "ETCD_LISTEN_CLIENT_URLS", "ETCD_ADVERTISE_CLIENT_URLS", "ETCD_LISTEN_PEER_URLS", "ETCD_INITIAL_ADVERTISE_PEER_URLS",
	"ETCD_INITIAL_CLUSTER", "ETCD_INITIAL_CLUSTER_STATE", "ETCD_INITIAL_CLUSTER_TOKEN",
	"ETCD_AUTO_TLS", "ETCD_CERT_FILE", "ETCD_KEY_FILE", "ETCD_TRUSTED_CA_FILE", "ETCD_CLIENT_CERT_AUTH", "ETCD_PEER_AUTO_TLS",
}

// IsSecuritySetting reports whether a variable looks like a security setting. A member must not
// start if it cannot apply one.
func IsSecuritySetting(variable string) bool {
	return slices.ContainsFunc([]string{"AUTH", "PASSWORD", "CERT", "KEY_FILE", "CA_FILE", "CRL", "TLS", "CIPHER", "ALLOW", "TRUST"}, func(keyword string) bool {
		return strings.Contains(variable, keyword)
	})
}

// ignoredVariables concern only the image's scripts and directories.
var ignoredVariables = []string{
	"BITNAMI_DEBUG", "ETCD_SNAPSHOT_HISTORY_LIMIT", "ETCD_DISABLE_STORE_MEMBER_ID", "ETCD_DISABLE_PRESTOP", "ETCD_PREUPGRADE_START_DELAY", "ETCD_EXTRA_AUTH_FLAGS",
	"ETCD_BASE_DIR", "ETCD_VOLUME_DIR", "ETCD_BIN_DIR", "ETCD_CONF_DIR", "ETCD_DEFAULT_CONF_DIR", "ETCD_TMP_DIR", "ETCD_CONF_FILE", "ETCD_NEW_MEMBERS_ENV_FILE",
	"ETCD_DAEMON_USER", "ETCD_DAEMON_GROUP", "ETCD_PID_FILE",
}

// Read extracts the chart's variables from environ, and returns the others as rest. e is nil if
// none is set. Read returns an error if the image would not start either, or if the member would be
// left unprotected.
func Read(environ []string) (e *Environment, rest []string, err error) {
	wantsPassword := slices.ContainsFunc(environ, func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return strings.TrimSuffix(name, "_FILE") == "ETCD_ROOT_PASSWORD"
	})
	environ, fileWarnings, err := expandFileVariables(environ)
	if err != nil {
		return nil, nil, err
	}
	values, settings := map[string]string{}, map[string]string{}
	var ignored []string
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		switch {
		case slices.Contains(supportedVariables, name):
			values[name] = value
		case strings.HasPrefix(name, settingPrefix):
			settings[name] = value
		case slices.Contains(ignoredVariables, name):
			ignored = append(ignored, name)
		default:
			rest = append(rest, entry)
			// These names are too common to identify the chart by themselves.
			if strings.HasPrefix(name, "MY_") || name == "ETCD_INITIAL_CLUSTER" {
				values[name] = value
			}
		}
	}
	warnings, err := checkSwitches(values)
	if err != nil {
		return nil, nil, err
	}
	if wantsPassword && values["ETCD_ROOT_PASSWORD"] == "" && !isYes(values["ALLOW_NONE_AUTHENTICATION"]) {
		return nil, nil, errors.New("the password in ETCD_ROOT_PASSWORD or ETCD_ROOT_PASSWORD_FILE " +
			"is empty: set one, or set ALLOW_NONE_AUTHENTICATION=yes to run without authentication")
	}
	if !slices.ContainsFunc(supportedVariables, func(name string) bool { return values[name] != "" }) && len(ignored)+len(settings) == 0 {
		return nil, rest, nil
	}
	slices.Sort(ignored)
	e = &Environment{
		password: values["ETCD_ROOT_PASSWORD"], onKubernetes: isYes(values["ETCD_ON_K8S"]), pod: values["MY_POD_NAME"], statefulSet: values["MY_STS_NAME"], domain: values["ETCD_CLUSTER_DOMAIN"],
		settings: settings, ignored: ignored, warnings: append(warnings, fileWarnings...),
	}
	if i := slices.IndexFunc(configFiles, isFile); i >= 0 {
		e.configFile = configFiles[i]
	}
	if cluster := values["ETCD_INITIAL_CLUSTER"]; cluster != "" && (e.configFile != "" || settings[settingPrefix+"INITIAL_CLUSTER"] != "") {
		// As in the image, the variable overrides the configuration file.
		settings[settingPrefix+"INITIAL_CLUSTER"] = cluster
	}
	allowNoAuth := values["ALLOW_NONE_AUTHENTICATION"]
	if e.password == "" && allowNoAuth != "" && !isYes(allowNoAuth) {
		return nil, nil, errors.New("ALLOW_NONE_AUTHENTICATION=" + allowNoAuth + " requires a " +
			"password, but neither ETCD_ROOT_PASSWORD nor ETCD_ROOT_PASSWORD_FILE sets one")
	}
	e.useImageDefaults = e.password != "" || allowNoAuth != ""
	if isYes(values["ETCD_START_FROM_SNAPSHOT"]) {
		e.initSnapshot = filepath.Join(valueOr(values["ETCD_INIT_SNAPSHOTS_DIR"], initSnapshotDir), values["ETCD_INIT_SNAPSHOT_FILENAME"])
		if !isFile(e.initSnapshot) {
			return nil, nil, fmt.Errorf("ETCD_START_FROM_SNAPSHOT: snapshot %s not found; check "+
				"ETCD_INIT_SNAPSHOT_FILENAME and ETCD_INIT_SNAPSHOTS_DIR", e.initSnapshot)
		}
	}
	e.keepRevisions = isYes(values["ETCD_INIT_SNAPSHOT_KEEP_REVISIONS"])
	if isYes(values["ETCD_DISASTER_RECOVERY"]) {
		e.snapshotDir = valueOr(values["ETCD_SNAPSHOTS_DIR"], snapshotsDir)
	}
	return e, rest, nil
}

// expandFileVariables replaces each NAME_FILE variable by NAME, with the file's content.
func expandFileVariables(environ []string) (expanded, warnings []string, err error) {
	hasPassword := slices.ContainsFunc(environ, func(entry string) bool {
		name, value, _ := strings.Cut(entry, "=")
		return name == "ETCD_ROOT_PASSWORD" && value != ""
	})
	values := map[string]string{}
	for _, entry := range environ {
		name, file, _ := strings.Cut(entry, "=")
		name, hasFileSuffix := strings.CutSuffix(name, "_FILE")
		if !hasFileSuffix || !slices.Contains(fileVariables, name) || file == "" {
			continue
		}
		value, trimmed, err := readVariable(name, file)
		if trimmed {
			warnings = append(warnings, "the spaces or byte order mark in "+name+"_FILE are not part "+
				"of the password. If root's current password has them, new pods cannot join: set "+
				"it again with `detcdctl user passwd root`")
		}
		switch {
		case value != "" && err == nil, slices.Contains(ignoredVariables, name):
			values[name] = value
		case err != nil:
			return nil, nil, fmt.Errorf("%s_FILE: %w", name, err)
		case name != "ETCD_ROOT_PASSWORD" || hasPassword: // else Read decides whether one is needed
			return nil, nil, fmt.Errorf("%s_FILE: %s is empty: write the value there, or unset "+
				"the variable", name, file)
		}
	}
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		base, hasFileSuffix := strings.CutSuffix(name, "_FILE")
		if _, replaced := values[name]; !replaced && !(hasFileSuffix && slices.Contains(fileVariables, base)) {
			expanded = append(expanded, entry)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		expanded = append(expanded, name+"="+values[name])
	}
	return expanded, warnings, nil
}

// readVariable returns a variable's value from a file. trimmed is set if that is a password that
// the chart's image would read differently, as the image removes only the line end.
func readVariable(name, file string) (value string, trimmed bool, err error) {
	if name != "ETCD_ROOT_PASSWORD" {
		text, err := os.ReadFile(file)
		return strings.TrimRight(string(text), "\r\n"), false, err
	}
	f, err := os.Open(file)
	if err != nil {
		return "", false, err
	}
	defer f.Close()
	var text strings.Builder
	value, err = password.Read(io.TeeReader(f, &text))
	return value, value != "" && value != strings.TrimRight(text.String(), "\r\n"), err
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func isYes(value string) bool {
	return slices.Contains([]string{"yes", "true", "1"}, strings.ToLower(value))
}

func valueOr(value, fallback string) string {
	if value != "" {
		return value
	}
	return fallback
}

// Defaults holds the chart's flag values. The command line overrides them.
type Defaults struct {
	// Flags maps flag names to values. Environment variables override them.
	Flags map[string]string
	// File, unless empty, is a configuration file. It overrides the environment, which still sets
	// the flags that the file omits.
	File string
	// Settings maps ETCD_CFG_* variables to values. They override the file.
	Settings map[string]string
	// Warn queues a warning until the logger exists.
	Warn func(string)
}

// Defaults returns the chart's flag values.
func (e *Environment) Defaults() Defaults {
	if e == nil {
		return Defaults{}
	}
	flags := map[string]string{}
	if e.useImageDefaults {
		flags["listen-client-urls"] = "http://0.0.0.0:2379"
		if info, err := os.Stat(volumeDir); err == nil && info.IsDir() {
			flags["data-dir"] = volumeDir + "/data"
		}
	}
	if e.onKubernetes {
		// As with the image's script, a pod that lost its volume rejoins as a new member, and
		// learners are promoted.
		flags["repair-from-peers"], flags["learner-auto-promote"] = "true", "true"
		if e.pod != "" {
			flags["name"] = e.pod
		}
	}
	return Defaults{Flags: flags, File: e.configFile, Settings: e.settings, Warn: func(w string) { e.warnings = append(e.warnings, w) }}
}

// Warnings returns the warnings to log, such as about ignored variables.
func (e *Environment) Warnings() []string {
	if e == nil {
		return nil
	}
	if len(e.ignored) == 0 {
		return e.warnings
	}
	return append(slices.Clone(e.warnings), "these variables have no effect without the scripts "+
		"of the chart's image: "+strings.Join(e.ignored, ", "))
}
