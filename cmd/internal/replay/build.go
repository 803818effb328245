// Package replay builds a user's test for wasip1, and runs it deterministically.
//
// Go's runtime has one thread there, and takes its time and randomness from the host. With both
// fixed, goroutines, selects and map iteration repeat exactly.
package replay

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// A patch makes a dependency of clientv3 compile for wasip1. It replaces files that need Unix by a
// stub. clientv3 imports these packages, but calls none of this.
type patch struct {
	module, dir string
	remove      []string
	stub        string
}

var patches = []patch{
	{"github.com/coreos/go-systemd/v22", "journal", []string{"journal_unix.go"}, `package journal

import "errors"

func Enabled() bool                                  { return false }
func Send(string, Priority, map[string]string) error { return errors.ErrUnsupported }
func StderrIsJournalStream() (bool, error)           { return false, nil }
func StdoutIsJournalStream() (bool, error)           { return false, nil }
`},
	{"go.etcd.io/etcd/client/pkg/v3", "fileutil", []string{"lock_flock.go", "lock_unix.go"},
		`package fileutil

import (
	"errors"
	"os"
)

var errNoLocks = errors.ErrUnsupported

func TryLockFile(string, int, os.FileMode) (*LockedFile, error) { return nil, errNoLocks }
func LockFile(string, int, os.FileMode) (*LockedFile, error)    { return nil, errNoLocks }
`},
}

// target is the package under test.
type target struct {
	Dir    string
	Module struct{ Dir string }
}

// workspace is a temporary go.work with the user's modules and patched copies of two dependencies.
// The go command then writes nothing to the user's directories.
type workspace struct{ dir string }

// build compiles a package's tests in the empty directory dir, and returns the binary.
func build(ctx context.Context, pkg, tags, dir string) (binary []byte, t target, err error) {
	listed, err := goCommand(ctx, nil, "list", "-find", "-tags="+tags, "-json=Dir,Module", pkg)
	if err != nil {
		return nil, t, err
	}
	if json.Unmarshal([]byte(listed), &t) != nil || t.Module.Dir == "" {
		return nil, t, fmt.Errorf("%s must be exactly one package of a module", pkg)
	}
	w := workspace{dir}
	if err := w.create(ctx); err != nil {
		return nil, t, err
	}
	for _, p := range patches {
		if err := w.apply(ctx, p); err != nil {
			return nil, t, err
		}
	}
	output := filepath.Join(dir, "test.wasm")
	_, err = w.goCommand(ctx, "test", "-c", "-o", output, "-mod=readonly", "-vet=off", "-trimpath",
		"-buildvcs=false", "-ldflags=-s -w", "-tags=detcd_replay,"+tags, pkg)
	if err != nil {
		return nil, t, fmt.Errorf("%w\nThe test and its imports must compile for wasip1. If they "+
			"cannot, rerun the seed natively with go test -count=20", err)
	}
	if binary, err = os.ReadFile(output); os.IsNotExist(err) {
		return nil, t, fmt.Errorf("%s has no tests", pkg)
	}
	return binary, t, err
}

// create makes a workspace of the main modules, with the replacements of the user's own go.work.
func (w workspace) create(ctx context.Context) error {
	modules, err := goCommand(ctx, nil, "list", "-m", "-f={{.Dir}}")
	if err != nil {
		return err
	}
	args := append([]string{"work", "init"}, strings.Split(modules, "\n")...)
	if _, err := w.goCommand(ctx, args...); err != nil {
		return err
	}
	own, err := goCommand(ctx, nil, "env", "GOWORK")
	if err != nil || own == "" || own == "off" {
		return err
	}
	text, err := goCommand(ctx, nil, "work", "edit", "-json")
	if err != nil {
		return err
	}
	var work struct{ Replace []struct{ Old, New version } }
	if err := json.Unmarshal([]byte(text), &work); err != nil {
		return err
	}
	for _, r := range work.Replace {
		if r.New.Version == "" && !filepath.IsAbs(r.New.Path) {
			r.New.Path = filepath.Join(filepath.Dir(own), r.New.Path)
		}
		if err := w.replace(ctx, r.Old.String(), r.New.String()); err != nil {
			return err
		}
	}
	return nil
}

// version is a module path with an optional version.
type version struct{ Path, Version string }

func (v version) String() string { return strings.TrimSuffix(v.Path+"@"+v.Version, "@") }

func (w workspace) replace(ctx context.Context, from, to string) error {
	_, err := w.goCommand(ctx, "work", "edit", "-replace="+from+"="+to)
	return err
}

func (w workspace) apply(ctx context.Context, p patch) error {
	// Unlike "go list -m", this downloads the module if it is only vendored.
	source, err := w.goCommand(ctx,
		"list", "-mod=readonly", "-find", "-f={{.Module.Dir}}", p.module+"/"+p.dir)
	if err != nil {
		return fmt.Errorf("%w\nDoes the module use detcdtest?", err)
	}
	copied := filepath.Join(w.dir, p.dir)
	if err := os.CopyFS(copied, os.DirFS(source)); err != nil {
		return err
	}
	for _, name := range p.remove {
		if err := os.Remove(filepath.Join(copied, p.dir, name)); err != nil {
			return fmt.Errorf("this version of %s is not supported: %w", p.module, err)
		}
	}
	stub := filepath.Join(copied, p.dir, "stub_wasip1.go")
	if err := os.WriteFile(stub, []byte(p.stub), 0o644); err != nil {
		return err
	}
	// The binary records this path. A temporary one would change it at every build.
	return w.replace(ctx, p.module, "./"+p.dir)
}

func (w workspace) goCommand(ctx context.Context, args ...string) (string, error) {
	env := []string{"GOWORK=" + filepath.Join(w.dir, "go.work"), "GOOS=wasip1", "GOARCH=wasm"}
	return goCommand(ctx, env, args...)
}

func goCommand(ctx context.Context, env []string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append(os.Environ(), env...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(out)), nil
}
