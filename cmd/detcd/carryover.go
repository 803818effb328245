package main

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/server"
)

// carryOver returns the variables with which detcd's unit behaves as etcd does, on other
// directories. It fails for a setting that has no such equivalent.
func (in *inheritance) carryOver(dataDir, walDir string) (variables []string, err error) {
	in.dropUnwanted()
	in.change("data-dir", dataDir)
	in.change("wal-dir", walDir)
	in.change("initial-cluster-state", "existing")
	in.change("logger", "zap")
	outputs := slices.DeleteFunc(in.getList("log-outputs"), func(output string) bool {
		// The unit cannot write to etcd's log files.
		return !slices.Contains([]string{"default", "stderr", "stdout", "systemd/journal"}, output)
	})
	if len(outputs) == 0 {
		outputs = []string{"default"}
	}
	in.change("log-outputs", strings.Join(outputs, ","))
	in.change("enable-log-rotation", "false")
	if err := in.resolvePaths(); err != nil {
		return nil, err
	}
	warnings, err := in.checkSupport()
	if err != nil {
		return nil, fmt.Errorf("%w. Restart etcd without it", err)
	}
	in.warn(warnings)
	cfg, _, err := in.serverConfig()
	if err == nil {
		err = server.CheckRestrictions(&cfg)
	}
	if err != nil {
		return nil, fmt.Errorf("detcd would not start with etcd's settings: %w. Then restart etcd",
			err)
	}
	if in.options["listen-client-urls"].source != fromDefault { // only a file may omit the other
		in.set("advertise-client-urls",
			strings.Join(listen.FormatURLs(cfg.AdvertiseClientURLs), ","))
	}
	if cfg.ClientTLS.Auto && cfg.ClientTLS.CertFile == "" {
		in.warn([]string{"auto-tls creates a new certificate, which clients must trust"})
	}
	if len(cfg.ClientTLS.AllowedCNs) > 0 {
		in.warn([]string{"the clients' allowed-cn applies, though etcd before 3.5.14 ignores it"})
	}
	if in.getBool("peer-skip-client-san-verification") {
		in.warn([]string{"peer-skip-client-san-verification applies, though each version of etcd " +
			"ignores one of its spellings"})
	}
	for _, s := range flagTable {
		opt := in.options[s.name]
		switch {
		case opt.source == fromDefault || s.alias != "" || opt.value == "":
		case slices.ContainsFunc(opt.items,
			func(item string) bool { return strings.Contains(item, ",") }):
			return nil, fmt.Errorf("an item of %s has a comma, which a variable cannot express. "+
				"Change it in etcd's configuration file", s.name)
		case s.meansOff(opt.value):
			return nil, fmt.Errorf("%s is %q, which as a variable would disable it. Change it in "+
				"etcd's configuration file", s.name, opt.value)
		default:
			variables = append(variables, environmentName(s.name)+"="+opt.value)
		}
	}
	return append(variables, in.runtimeVariables()...), nil
}

// dropUnwanted resets the settings that would do nothing, or harm the new cluster.
func (in *inheritance) dropUnwanted() {
	for _, s := range flagTable {
		opt := in.options[s.name]
		why := s.help
		switch {
		case opt.source == fromDefault || s.alias != "":
			continue
		case s.name == "config-file":
			why = "its settings are now variables"
		case s.name == "force-new-cluster":
			why = "it would split the new cluster"
		case strings.HasPrefix(s.name, "discovery-"):
			why = "the runbook lists the members"
		case opt.value == "" && s.def != "":
			in.notes = append(in.notes, fmt.Sprintf("Changed: %s from \"\" to %q.", s.name, s.def))
		case s.support != noEffect:
			continue
		}
		if !opt.isDefault() {
			in.drop(s.name, why)
		}
		*opt = option{spec: opt.spec, value: s.def}
	}
}

// change gives a setting another value, and reports that.
func (in *inheritance) change(name, value string) {
	opt := in.options[name]
	if opt.value != value && (value != opt.def || !opt.isDefault()) {
		in.notes = append(in.notes,
			fmt.Sprintf("Changed: %s from %q to %q.", name, opt.value, value))
		in.set(name, value)
	}
}

func (o options) set(name, value string) {
	*o[name] = option{spec: o[name].spec, value: value, source: fromEnvironment}
}

// resolvePaths makes the paths of keys absolute, as detcd has another working directory. It never
// copies a file: a renewal job would update only the original.
func (in *inheritance) resolvePaths() error {
	var errs []error
	refusePrivate := func(setting, path string) {
		if in.process.Private(path) {
			errs = append(errs, fmt.Errorf("%s: only etcd's unit provides %s. Give etcd a path "+
				"that other units see too, and restart it", setting, path))
		}
	}
	in.mapKeyFiles(func(setting, path string) string {
		abs := in.process.Abs(path)
		if abs != path {
			in.notes = append(in.notes,
				fmt.Sprintf("Changed: %s from %q to %q.", setting, path, abs))
		}
		refusePrivate(setting, abs)
		return abs
	})
	for _, path := range in.socketPaths() {
		if !filepath.IsAbs(path) {
			errs = append(errs, fmt.Errorf("the socket %s would move to detcd's working directory. "+
				"Give etcd an absolute path, and restart it", path))
		}
		refusePrivate("a listen URL", path)
		in.warn([]string{"only the unit's user and root can use the socket " + path})
	}
	return errors.Join(errs...)
}

var jwtKey = regexp.MustCompile(`\b(pub-key|priv-key)=([^,]+)`)

// mapKeyFiles replaces the path of each certificate, key and revocation list.
func (o options) mapKeyFiles(replace func(setting, path string) string) {
	for _, s := range flagTable {
		opt := o[s.name]
		if s.group == groupSecurity && strings.HasSuffix(s.name, "-file") && opt.value != "" {
			opt.value = replace(s.name, opt.value)
		}
	}
	if token := o["auth-token"]; strings.HasPrefix(token.value, "jwt,") {
		token.value = jwtKey.ReplaceAllStringFunc(token.value, func(option string) string {
			name, path, _ := strings.Cut(option, "=")
			return name + "=" + replace("auth-token's "+name, path)
		})
	}
}

// socketPaths returns the Unix sockets that the member listens on.
func (o options) socketPaths() (paths []string) {
	var urls []url.URL
	for _, kind := range []string{"peer", "client", "client-http", "metrics"} {
		urls = append(urls, o.getURLs("listen-"+kind+"-urls")...)
	}
	for _, u := range urls {
		if isUnix(u) {
			paths = append(paths, u.Opaque+u.Host+u.Path)
		}
	}
	return paths
}

var (
	// usedVariable matches the variables that Go's runtime and etcd's libraries read.
	usedVariable = regexp.MustCompile(`^(GO(GC|MEMLIMIT|MAXPROCS|DEBUG|TRACEBACK)|SSL_CERT_(FILE|DIR)|` +
		`TZ|(OTEL|GRPC)_\w+|(?i:(HTTPS?|NO)_PROXY))$`)
	// suppliedVariable matches the variables that systemd or a shell sets by itself.
	suppliedVariable = regexp.MustCompile(`^(PATH|HOME|LANG|LANGUAGE|LC_\w+|USER|LOGNAME|SHELL|SHLVL|` +
		`(OLD)?PWD|_|INVOCATION_ID|JOURNAL_STREAM|NOTIFY_SOCKET|SYSTEMD_EXEC_PID|MEMORY_PRESSURE_\w+|` +
		`\w+_DIRECTORY|DAEMON_ARGS|)$`)
)

// runtimeVariables returns the rest of etcd's environment, as far as it has an effect.
func (in *inheritance) runtimeVariables() (variables []string) {
	for _, entry := range in.process.Environ {
		switch name, _, _ := strings.Cut(entry, "="); {
		case usedVariable.MatchString(name):
			variables = append(variables, entry)
		case !strings.HasPrefix(name, "ETCD_") && !suppliedVariable.MatchString(name):
			in.drop(name, "etcd does not read it")
		}
	}
	return variables
}
