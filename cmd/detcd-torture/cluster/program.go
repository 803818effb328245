package cluster

import (
	"context"
	"debug/buildinfo"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/netio/processtest"
)

// Program is a server binary that takes etcd's flags.
type Program struct {
	Path string
	// Detcd says that it has detcd's own flags and calls, and makes detcd's own promises.
	Detcd bool
	// Ships says that it has --backup-to, as earlier builds of detcd have not.
	Ships bool
	// Race says that it was built with the race detector, which multiplies its memory.
	Race bool
}

// Identify asks a binary what it is.
func Identify(path string) (Program, error) {
	resolved, err := exec.LookPath(path)
	if err != nil {
		return Program{}, fmt.Errorf("name the binary of a server: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	output, err := exec.CommandContext(ctx, resolved, "--version").Output()
	if err != nil || !strings.Contains(string(output), "etcd Version") {
		return Program{}, fmt.Errorf("%s is no server like etcd: --version says %q (%v)",
			path, output, err)
	}
	p := Program{Path: resolved, Detcd: strings.Contains(string(output), "detcd")}
	if p.Detcd {
		help, _ := exec.CommandContext(ctx, resolved, "--help").Output() // what fails has no such flag
		p.Ships = strings.Contains(string(help), "--backup-to")
	}
	if info, err := buildinfo.ReadFile(resolved); err == nil { // a script has none
		p.Race = slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
	}
	return p, nil
}

// Utl finds the tool that restores this server's backups. It lies beside the server.
func (p Program) Utl() (string, error) {
	name := "etcdutl"
	if p.Detcd {
		name = "detcdutl"
	}
	path, err := exec.LookPath(filepath.Join(filepath.Dir(p.Path), name))
	if err != nil {
		return "", fmt.Errorf("put %s beside %s, to restore backups: %w", name, p.Path, err)
	}
	return path, nil
}

// RunUtl runs that tool. An error has all that it has said.
func (p Program) RunUtl(ctx context.Context, args ...string) error {
	utl, err := p.Utl()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, utl, args...)
	processtest.EndWithUs(cmd)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, output)
	}
	return nil
}
