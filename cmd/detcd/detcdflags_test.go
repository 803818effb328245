package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"reflect"
	"strings"
	"testing"

	"github.com/detcd/detcd/netio/bitnami"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/tls/tlstest"
)

const testRecipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"

// input is all that a start is given. The files are given by their content.
type input struct {
	args, environ   []string
	file, chartFile string
}

// load does what run does before it starts the server.
func (in input) load(t *testing.T) (config.Member, error) {
	args := append([]string{"--log-level=error"}, in.args...)
	if in.file != "" {
		args = append(args, "--config-file", tempFile(t, "log-level: error\n"+in.file))
	}
	o := newOptions()
	if err := o.parseCommandLine(args, io.Discard); err != nil {
		return config.Member{}, err
	}
	theirs, environ, err := bitnami.Read(in.environ)
	if err != nil {
		return config.Member{}, err
	}
	defaults := theirs.Defaults()
	if in.chartFile != "" {
		defaults.File = tempFile(t, in.chartFile)
		defaults.Warn = func(string) {}
	}
	cfg, _, err := configure(o, o.applyChartDefaults(defaults), args, environ, false)
	return cfg, err
}

type values = map[string]string

// everySource returns each way to give some settings.
func everySource(settings values) []input {
	var flags, variables, chartVariables []string
	var keys string
	for name, value := range settings {
		flags = append(flags, "--"+name+"="+value)
		variable := environmentName(name) + "=" + value
		variables = append(variables, variable)
		chartVariables = append(chartVariables, strings.Replace(variable, "_", "_CFG_", 1))
		keys += name + ": " + value + "\n"
	}
	all := []input{{file: keys}}
	for _, file := range []string{"", "name: m1", keys} {
		all = append(all, input{args: flags, file: file}, input{environ: variables, file: file},
			input{environ: chartVariables, file: file}, input{chartFile: keys, file: file})
	}
	return all
}

func fieldOf(cfg config.Member, field string) string {
	v := reflect.ValueOf(cfg)
	for name := range strings.SplitSeq(field, ".") {
		v = v.FieldByName(name)
	}
	return fmt.Sprint(v)
}

// ownRow says what one of detcd's own settings must do.
type ownRow struct {
	value       string
	field, want string // of config.Member
	needs       values // without these it has no effect
	bad         []string
}

func ownRows(t *testing.T) map[string]ownRow {
	dir := "file://" + t.TempDir()
	backups := values{"backup-to": dir}
	const source = "https://127.0.0.1:1"
	shadow := values{"follow": source}
	ca := tlstest.NewAuthority(t, "authority")
	pair := ca.Issue("shadow", nil)
	cert := pair.CertFile
	key := pair.KeyFile
	password := tempFile(t, "secret")
	empty := []string{""}
	notBool := []string{"maybe"}
	return map[string]ownRow{
		"alarm-auto-disarm":    {"false", "KeepAlarms", "true", nil, notBool},
		"ui":                   {"true", "UI", "true", nil, notBool},
		"learner-auto-promote": {"true", "PromoteLearners", "true", nil, notBool},
		"avoid-leadership":     {"true", "AvoidLeadership", "true", nil, notBool},
		"repair-from-peers":    {"true", "RepairFromPeers", "true", nil, notBool},

		"memory-limit":        {"2GiB", "MemoryLimit", "2147483648", nil, []string{"512", "1.5"}},
		"memory-budget-bytes": {"131072", "MemoryBudget", "131072", nil, []string{"half"}},
		"retain-log":          {"1d,2kB", "RetainLog", "{24h0m0s 2000}", nil, []string{"", "30"}},

		"client-cert-allowed-cn": {"a,b", "ClientTLS.AllowedCNs", "[a b]", nil, empty},

		"request-log":        {"writes", "RequestLog", "writes", nil, []string{"true", "reads"}},
		"request-log-prefix": {"/a/", "RequestLogPrefix", "/a/", values{"request-log": "all"}, nil},

		"backup-to":   {dir, "BackupTo", dir, nil, []string{"", "bucket/prefix"}},
		"backup-keep": {"30d", "BackupKeep", "720h0m0s", backups, []string{"", "30", "-1h"}},
		"backup-snapshot-interval": {"7d", "BackupSnapshotInterval", "168h0m0s", backups,
			[]string{"7", "-1h"}},
		"backup-recipient": {testRecipient, "BackupRecipients", "[" + testRecipient + "]", backups,
			[]string{"", " ", "[]", testRecipient + ",", tempFile(t, "")}},
		"backup-metadata-credentials": {"true", "BackupMetadataCredentials", "true", backups,
			notBool},

		"follow":        {source, "Follow", "[" + source + "]", nil, []string{source + ","}},
		"follow-cacert": {ca.File, "FollowCACert", ca.File, shadow, empty},
		"follow-cert":   {cert, "FollowCert", cert, with(shadow, "follow-key", key), empty},
		"follow-key":    {key, "FollowKey", key, with(shadow, "follow-cert", cert), empty},
		"follow-user": {"root", "FollowUser", "root",
			with(shadow, "follow-password-file", password), empty},
		"follow-password-file": {password, "FollowPasswordFile", password,
			with(shadow, "follow-user", "root"), []string{"", tempFile(t, "")}},
		"follow-compare-interval": {"1d", "FollowCompare", "24h0m0s", shadow, []string{"0", "10"}},
	}
}

func with(settings values, name, value string) values {
	all := values{name: value}
	maps.Copy(all, settings)
	return all
}

// Each of detcd's own settings, from each source, takes effect or stops the start.
func TestOwnSettings_FailClosed(t *testing.T) {
	rows := ownRows(t)
	for _, s := range flagTable {
		if !s.isDetcdSpecific() || strings.HasPrefix(s.name, "recover") { // see recover_test.go
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			row, found := rows[s.name]
			if !found || fieldOf(config.Default(), row.field) == row.want {
				t.Fatal("add a row to ownRows, with a value that is not the default")
			}
			for _, in := range everySource(with(row.needs, s.name, row.value)) {
				cfg, err := in.load(t)
				if got := fieldOf(cfg, row.field); err != nil || got != row.want {
					t.Errorf("%+v: got %s, error %v; want %s", in, got, err, row.want)
				}
			}
			var refused []input
			for _, bad := range row.bad {
				refused = append(refused, everySource(with(row.needs, s.name, bad))...)
			}
			for _, in := range everySource(values{s.name: row.value}) {
				if s.requiredFlag() == "follow" || row.needs != nil && in.args != nil && in.file == "" {
					refused = append(refused, in)
				}
			}
			if s.protectsData() {
				refused = append(refused, everySource(values{s.name + "s": row.value})...)
			}
			for _, in := range refused {
				if _, err := in.load(t); err == nil {
					t.Errorf("%+v is accepted", in)
				}
			}
		})
	}
}

func TestOwnSettings_AreNeverDropped(t *testing.T) {
	words := strings.Fields
	for _, c := range []struct {
		in   input
		want string
	}{
		{input{file: "backup-recipients: a"}, "as backup-recipient,"},
		{input{file: "backupTo: /b"}, "as backup-to,"},
		{input{file: "backup-to: /b\nbackup-keeep: 1y"}, `"backup-keeep" would be ignored`},
		{input{file: "follow: unix://a\nfollow-cacret: /ca"}, `"follow-cacret" would be ignored`},
		{input{args: words("--follow=")}, "given but empty"},
		{input{environ: words("ETCD_FOLLOW= ETCD_FOLLOW_USER=root")}, "needs --follow"},
		{input{environ: words("ETCD_AVOID_LEADERSHIP=on")}, "use true to enable it"},
		{input{environ: words("ETCD_BACKUP_TO=false")}, "or off to disable it"},
		{input{environ: words("ETCD_FOLLOW=false")}, "or off to disable it"},
		{input{file: "retain_log: 1h"}, "as retain-log,"},
		{input{file: "root-password: p"}, "use the variable ETCD_ROOT_PASSWORD"},
		{input{file: "peer-transport-security:\n  backup-to: /b"}, "would be ignored"},
		{input{file: "---\nbackup-to: /b"}, "would be ignored"},
		{input{file: "backup-recipient: a\nbackup-recipient: b"}, "would be ignored"},
		{input{file: "retain-log: 1h", args: words("--retain-log=2h")}, "remove one"},
		{input{file: "retain-log: 1h", environ: words("ETCD_RETAIN_LOG=2h")}, "remove one"},
		{input{file: "name: a", environ: words("ETCD_CFG_CLIENT_CERT_AUTH=true")}, "no effect"},
		{input{environ: words("DETCD_BACKUP_TO=/b")}, "use ETCD_BACKUP_TO,"},
		{input{environ: words("ETCD_BACKUP_RECIPIENT_FILE=/k")}, "use ETCD_BACKUP_RECIPIENT,"},
		{input{environ: words("ETCD_RETAIN_LOGS=1h")}, "use ETCD_RETAIN_LOG,"},
		{input{args: words("--ui --enable-grpc-gateway=false")}, "--ui needs"},
	} {
		if _, err := c.in.load(t); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: error %v; want %q", c.in, err, c.want)
		}
	}
}

func TestOwnSettings_Accepted(t *testing.T) {
	words := strings.Fields
	foreign := words("ETCD_BACKUP_PORT=1 ETCD_BACKUP_DIR=/b ETCD_BACKUP_KEY=k ETCD_UID=1 ETCD_UI= " +
		"ETCD_BACKUP_TZ=UTC ETCD_BACKUP_TS=1 ETCD_BACKUP_NO=1 ETCD_RO_PASSWORD=p " +
		"ETCD_HOST_PASSWORD_FILE=/p")
	for _, c := range []struct {
		in          input
		field, want string
	}{
		{input{environ: foreign}, "Name", "default"},
		{input{file: "unknown: 1", environ: words("ETCD_NAME=a ETCD_PRE_VOTE=x")}, "Name", "default"},
		{input{file: "name: a", environ: words("ETCD_ON_K8S=yes")}, "RepairFromPeers", "true"},
		{input{file: "repair-from-peers: false\nrepair-from-peers: true"}, "RepairFromPeers", "true"},
		{input{file: "common: &c\n  ui: true\n<<: *c"}, "UI", "true"},
		{input{args: words("--follow=unix://a --follow=unix://b")}, "Follow", "[unix://a unix://b]"},
	} {
		cfg, err := c.in.load(t)
		if got := fieldOf(cfg, c.field); err != nil || got != c.want {
			t.Errorf("%+v: %s is %s, error %v; want %s", c.in, c.field, got, err, c.want)
		}
	}
	for _, s := range flagTable {
		if err := checkVariableNames([]string{environmentName(s.name) + "=1"}); err != nil {
			t.Error(err)
		}
	}
}

func TestSettingsOfOtherPrograms_OnlyWarn(t *testing.T) {
	for _, entry := range []string{"ETCD_MEMORY_LIMITS=1Gi", "ETCD_BACKUP_KEEP=7", "ETCD_FOLLOW=",
		"ETCD_BACKUP_RECIPIENT=ops@example.test", "DETCD_UI=true", "ETCD_CA_FILE=/ca",
		"backup-dir: /srv/copies",
		"backup-keep: 7", "backup:\n  to: /b", "memoryLimit: 2G"} {
		in := input{file: entry}
		if strings.Contains(entry, "=") {
			in = input{environ: []string{entry}}
		}
		_, warnings, _ := strings.Cut(in.log(t), `"level":"warn"`)
		if !strings.Contains(warnings, entry[:strings.IndexAny(entry, "=:")]) {
			t.Errorf("%s: no warning in %q", entry, warnings)
		}
	}
}

func TestOwnSettings_CanBeTurnedOff(t *testing.T) {
	rows := ownRows(t)
	nonDefault := values{"alarm-auto-disarm": "true", "memory-limit": "-1",
		"memory-budget-bytes": "-1", "follow-compare-interval": "10m0s"}
	for name, row := range rows {
		want := cmp.Or(nonDefault[name], fieldOf(config.Default(), row.field))
		overridden := input{args: []string{"--" + name + "=" + row.value, "--" + name + "=off"}}
		inputs := append(everySource(values{name: "off"}), overridden)
		feature := newOptions()[name].requiredFlag()
		if feature != "" { // its other settings may stay
			inputs = append(inputs, everySource(values{feature: "off", name: row.value})...)
		}
		if name == "retain-log" {
			inputs = append(inputs, everySource(values{name: "0"})...)
		}
		for _, in := range inputs {
			cfg, err := in.load(t)
			got := fieldOf(cfg, row.field)
			if err != nil || got != want {
				t.Errorf("%+v: got %s, error %v; want %s", in, got, err, want)
			}
		}
	}
	cfg, err := input{args: []string{"--backup-to=" + t.TempDir(), "--backup-keep=off"}}.load(t)
	if err != nil || cfg.BackupKeep != 0 {
		t.Errorf("--backup-keep=off prunes after %v, error %v", cfg.BackupKeep, err)
	}
	args := []string{"--backup-to=" + t.TempDir(), "--backup-snapshot-interval=off"}
	if cfg, err := (input{args: args}).load(t); err != nil || cfg.BackupSnapshotInterval >= 0 {
		t.Errorf("%v gives %v, error %v", args, cfg.BackupSnapshotInterval, err)
	}
}
