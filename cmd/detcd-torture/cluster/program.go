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

	"github.com/detcd/detcd/internal/e2e/processtest"
)

// Program is a server binary that takes etcd's flags.
type Program struct {
	Path string
	// Detcd is set if it has detcd's flags, calls and guarantees.
	Detcd bool
	// SupportsBackup is set if it supports continuous backup (--backup-to), unlike early builds of
	// detcd.
	SupportsBackup bool
	// Race is set if it was built with the race detector, which multiplies its memory.
	Race bool
}

// Identify runs a server binary to detect its features.
func Identify(path string) (Program, error) {
	resolved, err := exec.LookPath(path)
	if err != nil {
		return Program{}, fmt.Errorf("name the binary of a server: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	output, err := exec.CommandContext(ctx, resolved, "--version").Output()
	if err != nil || !strings.Contains(string(output), "etcd Version") {
		return Program{}, fmt.Errorf("%s is not an etcd-compatible server: --version prints %q (%v)",
			path, output, err)
	}
	p := Program{Path: resolved, Detcd: strings.Contains(string(output), "detcd")}
	if p.Detcd {
		// On an error, the output lacks the flag.
		help, _ := exec.CommandContext(ctx, resolved, "--help").Output()
		p.SupportsBackup = strings.Contains(string(help), "--backup-to")
	}
	if info, err := buildinfo.ReadFile(resolved); err == nil { // a script has no build info
		p.Race = slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
	}
	return p, nil
}

// Utl returns the path of the offline tool, detcdutl or etcdutl, in the server's directory.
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

// RunUtl runs the offline tool. An error includes its output.
func (p Program) RunUtl(ctx context.Context, args ...string) error {
	utl, err := p.Utl()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, utl, args...)
	processtest.KillOnParentExit(cmd)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, output)
	}
	return nil
}
