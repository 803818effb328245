package processtest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// Version selects the source of a binary: one of the constants, or a commit of this repository.
// Building a commit needs git and a full clone.
type Version string

const (
	// ThisBuild is the working tree.
	ThisBuild Version = "this"
	// OldFormat is the working tree without its newest data format.
	OldFormat Version = "oldformat"
	// PreviousRelease is built from its commit, unless DETCD_E2E_PREVIOUS names its server. Its
	// tools must then be in the same directory.
	PreviousRelease Version = "previous"
	// StockEtcd is the version of etcd, etcdctl and etcdutl in go.mod.
	StockEtcd Version = "stock"
)

const previousCommit = "2b2eea90"

var (
	binaryDir string   // created and removed by Main
	builds    sync.Map // a func() error for each path
)

// Build returns the path of a program, such as "detcd" or "etcdctl". It is built on first use, so
// a test run pays only for what it needs. The programs of a version share a directory.
func (v Version) Build(program string) (path string, err error) {
	if binaryDir == "" {
		return "", errors.New("TestMain must call processtest.Main, which removes the binaries")
	}
	path = filepath.Join(binaryDir, string(v), program)
	build, _ := builds.LoadOrStore(path, sync.OnceValue(func() error {
		return v.buildAt(path, program)
	}))
	return path, build.(func() error)()
}

// Binary is like Build, and fails the test on an error.
func (v Version) Binary(t testing.TB, program string) string {
	t.Helper()
	suite.DependOnSources(t)
	path, err := v.Build(program)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func (v Version) buildAt(path, program string) error {
	const commands = "github.com/detcd/detcd/cmd/"
	switch v {
	case ThisBuild:
		return Build(path, commands+program)
	case OldFormat:
		return Build(path, commands+program, "-tags=detcd_oldformat")
	case StockEtcd:
		if program == "etcd" {
			program = "server"
		}
		return Build(path, "go.etcd.io/etcd/"+program+"/v3")
	case PreviousRelease:
		prebuilt := os.Getenv("DETCD_E2E_PREVIOUS")
		if prebuilt == "" {
			return buildCommit(path, program, previousCommit)
		}
		if program != "detcd" {
			prebuilt = filepath.Join(filepath.Dir(prebuilt), program)
		}
		prebuilt, err := filepath.Abs(prebuilt)
		return errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.Symlink(prebuilt, path))
	}
	return buildCommit(path, program, string(v))
}

func buildCommit(path, program, commit string) error {
	root, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		return fmt.Errorf("find the clone that has commit %s: %w", commit, err)
	}
	source, err := os.MkdirTemp(binaryDir, "source")
	if err != nil {
		return err
	}
	archive := filepath.Join(source, "tree.tar")
	for _, args := range [][]string{
		{"git", "-C", strings.TrimSpace(string(root)), "archive", "-o", archive, commit},
		{"tar", "-C", source, "-xf", archive},
		{"go", "-C", source, "build", "-buildvcs=false", "-o", path, "./cmd/" + program},
	} {
		output, err := exec.Command(args[0], args[1:]...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("build commit %s, which needs a full clone: %v: %w\n%s",
				commit, args, err, output)
		}
	}
	return nil
}
