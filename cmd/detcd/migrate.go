package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/detcd/detcd/cmd/internal/migrate"
	"github.com/detcd/detcd/netio/server"
)

const migrateUsage = `Usage: detcd migrate COMMAND

The steps of a migration from a running etcd on Linux. The scripts of
docs/migration.md call them. PID is the main process of a systemd unit.

  describe --pid PID
    Print etcd's directories and user, as shell variables.
  settings --pid PID --data-dir DIR [--wal-dir DIR] [--without-v2]
    Print etcd's settings as variables for detcd with these directories.
    Report each setting that is changed or dropped on stderr.
  check
    Check this process's ETCD_ variables, and that it can use the files they name.
  record --pid PID
    Print which clients etcd refuses. The probes change nothing.
  compare --pid PID --with FILE
    Fail if detcd accepts a client that etcd refused in that record.
`

// migration is one run of `detcd migrate`.
type migration struct {
	pid                   int
	dataDir, walDir, with string
	withoutV2             bool

	environ        []string
	stdout, stderr io.Writer
}

// runMigrate runs `detcd migrate`, and returns the exit code. It is part of the server, so that
// etcd's settings are read by the parser that will run them.
func runMigrate(args, environ []string, stdout, stderr io.Writer) int {
	m := &migration{environ: environ, stdout: stdout, stderr: stderr}
	fs := flag.NewFlagSet("detcd migrate", flag.ContinueOnError)
	fs.SetOutput(stderr)
	fs.Usage = func() { fmt.Fprint(stderr, migrateUsage) }
	fs.IntVar(&m.pid, "pid", 0, "")
	fs.StringVar(&m.dataDir, "data-dir", "", "")
	fs.StringVar(&m.walDir, "wal-dir", "", "")
	fs.StringVar(&m.with, "with", "", "")
	fs.BoolVar(&m.withoutV2, "without-v2", false, "")
	commands := map[string]func() error{"describe": m.describe, "settings": m.settings,
		"check": m.check, "record": m.record, "compare": m.compare}
	if len(args) == 0 || commands[args[0]] == nil {
		fs.Usage()
		return exitUsage
	}
	if err := fs.Parse(args[1:]); errors.Is(err, flag.ErrHelp) {
		return exitOK
	} else if err != nil {
		return exitUsage
	}
	if fs.NArg() > 0 || args[0] == "settings" && m.dataDir == "" {
		fs.Usage()
		return exitUsage
	}
	if err := commands[args[0]](); err != nil {
		fmt.Fprintln(stderr, "Error:", err)
		return exitFailed
	}
	return exitOK
}

// readEtcd reads the settings of the running etcd.
func (m *migration) readEtcd() (*inheritance, error) {
	p, err := migrate.FindEtcd(m.pid)
	if err != nil {
		return nil, err
	}
	in, err := readSettings(p)
	if err == nil && !p.HasOpen(filepath.Join(in.dataDir(), "member/snap/db")) {
		err = fmt.Errorf("etcd's settings name the data directory %s, but it uses another. If its "+
			"configuration file has changed, restart it. If it runs in a container, see "+
			"docs/migration.md#other-methods", in.dataDir())
	}
	return in, err
}

func (m *migration) describe() error {
	in, err := m.readEtcd()
	if err != nil {
		return err
	}
	p := in.process
	return m.print([]string{"etcd_data=" + in.dataDir(),
		"etcd_wal=" + p.Abs(in.getString("wal-dir")),
		"etcd_owner=" + p.UID + ":" + p.GID, "etcd_groups=" + p.Groups})
}

func (m *migration) settings() error {
	in, err := m.readEtcd()
	if err != nil {
		return err
	}
	if in.servesV2 && !m.withoutV2 {
		return errors.New("etcd has enable-v2, and detcd has no v2 API. If no client needs that " +
			"API or its keys, repeat this with --without-v2")
	}
	variables, err := in.carryOver(m.dataDir, m.walDir)
	if err != nil {
		return err
	}
	for _, note := range in.notes {
		fmt.Fprintln(m.stderr, note)
	}
	return m.print(variables)
}

func (m *migration) print(variables []string) error {
	for _, v := range variables {
		if _, err := io.WriteString(m.stdout, migrate.Assignment(v)); err != nil {
			return err
		}
	}
	return nil
}

// check runs inside the unit's sandbox, so it sees what the server will.
func (m *migration) check() error {
	o := newOptions()
	if _, err := o.parseEnvironment(m.environ); err != nil {
		return err
	}
	cfg, _, err := o.serverConfig() // it reads the keys of JWTs
	if err != nil {
		return err
	}
	errs := []error{server.CheckTLS(&cfg)}
	for _, path := range o.socketPaths() {
		f, err := os.CreateTemp(filepath.Dir(path), "detcd-check")
		if err == nil {
			err = cmp.Or(f.Close(), os.Remove(f.Name()))
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("the socket %s: %w", path, err))
		}
	}
	return errors.Join(errs...)
}

func (m *migration) record() error {
	in, err := m.readEtcd()
	if err != nil {
		return err
	}
	pair := "" // etcd's gateway chooses its certificate likewise
	if in.getString("client-cert-file") != "" {
		pair = "client-"
	}
	answers := migrate.ProbeResults{CertFile: in.process.Abs(in.getString(pair + "cert-file")),
		KeyFile: in.process.Abs(in.getString(pair + "key-file"))}
	if err := in.probe(&answers); err != nil {
		return err
	}
	encoder := json.NewEncoder(m.stdout)
	encoder.SetIndent("", "  ")
	return encoder.Encode(answers)
}

func (m *migration) compare() error {
	var etcd migrate.ProbeResults
	text, err := os.ReadFile(m.with)
	if err == nil {
		err = json.Unmarshal(text, &etcd)
	}
	if err != nil {
		return fmt.Errorf("--with needs the output of `detcd migrate record`: %w", err)
	}
	p, err := migrate.Read(m.pid)
	if err != nil {
		return err
	}
	in, err := readSettings(p)
	if err != nil {
		return err
	}
	detcd := migrate.ProbeResults{CertFile: etcd.CertFile, KeyFile: etcd.KeyFile}
	if err := in.probe(&detcd); err != nil {
		return err
	}
	c := migrate.Compare(etcd, detcd)
	for _, warning := range c.Warnings {
		fmt.Fprintln(m.stderr, "Warning:", warning)
	}
	if len(c.Opened) > 0 {
		return fmt.Errorf("%s\nMake the change in /etc/default/detcd, and restart detcd",
			strings.Join(c.Opened, "\n"))
	}
	fmt.Fprintln(m.stdout, "detcd refuses the probes that etcd refused.")
	return nil
}

// probe adds the answers of the ports that these settings open.
func (o options) probe(a *migrate.ProbeResults) error {
	clients := slices.Concat(o.getURLs("listen-client-urls"), o.getURLs("listen-client-http-urls"))
	return cmp.Or(a.Probe(migrate.Client, clients),
		a.Probe(migrate.Peer, o.getURLs("listen-peer-urls")))
}
