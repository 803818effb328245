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

// wasip1 is the environment of the go commands that build for WebAssembly.
var wasip1 = []string{"GOOS=wasip1", "GOARCH=wasm"}

// build compiles a package's tests in the empty directory dir, and returns the binary.
func build(ctx context.Context, pkg, tags, dir string) (binary []byte, t target, err error) {
	listed, err := goCommand(ctx, nil, "list", "-find", "-tags="+tags, "-json=Dir,Module", pkg)
	if err != nil {
		return nil, t, err
	}
	if json.Unmarshal([]byte(listed), &t) != nil || t.Module.Dir == "" {
		return nil, t, fmt.Errorf("%s must be exactly one package of a module", pkg)
	}
	overlay, err := writeOverlay(ctx, dir)
	if err != nil {
		return nil, t, err
	}
	output := filepath.Join(dir, "test.wasm")
	_, err = goCommand(ctx, wasip1, "test", "-c", "-o", output, "-overlay="+overlay, "-mod=readonly",
		"-vet=off", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-tags=detcd_replay,"+tags, pkg)
	if err != nil {
		return nil, t, fmt.Errorf("%w\nThe test and its imports must compile for wasip1. If they "+
			"cannot, rerun the seed natively with go test -count=20", err)
	}
	if binary, err = os.ReadFile(output); os.IsNotExist(err) {
		return nil, t, fmt.Errorf("%s has no tests", pkg)
	}
	return binary, t, err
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
