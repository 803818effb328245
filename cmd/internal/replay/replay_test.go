package replay

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// userFiles is a module like one that uses go-kit. A dependency requires an old module that also
// provides a package which has since become a module of its own, as genproto's did. That builds
// by itself, but is an ambiguous import in a workspace. The patched modules are stand-ins.
var userFiles = map[string]string{
	"app/go.mod": `module example.com/app
go 1.24
require (
	example.com/lib v1.0.0
	example.com/proto/api v1.0.0
	github.com/coreos/go-systemd/v22 v22.0.0
	go.etcd.io/etcd/client/pkg/v3 v3.0.0
)
replace (
	example.com/lib => ../lib
	example.com/proto => ../proto
	example.com/proto/api => ../api
	github.com/coreos/go-systemd/v22 v22.0.0 => ../systemd
	go.etcd.io/etcd/client/pkg/v3 => ../pkg
)`,
	"app/app_test.go": `package app
import (
	"testing"
	_ "example.com/lib"
	_ "example.com/proto/api"
	_ "github.com/coreos/go-systemd/v22/journal"
	_ "go.etcd.io/etcd/client/pkg/v3/fileutil"
)
func TestPasses(t *testing.T) {}`,
	"lib/go.mod": `module example.com/lib
go 1.24
require example.com/proto v1.0.0`,
	"lib/lib.go":                      "package lib",
	"proto/go.mod":                    "module example.com/proto\ngo 1.24",
	"proto/api/api.go":                "package api",
	"api/go.mod":                      "module example.com/proto/api\ngo 1.24",
	"api/api.go":                      "package api",
	"systemd/go.mod":                  "module github.com/coreos/go-systemd/v22\ngo 1.24",
	"systemd/journal/journal.go":      "package journal\ntype Priority int",
	"systemd/journal/journal_unix.go": "package journal\nvar _ = needsUnix",
	"pkg/go.mod":                      "module go.etcd.io/etcd/client/pkg/v3\ngo 1.24",
	"pkg/fileutil/lock.go":            "package fileutil\ntype LockedFile struct{}",
	"pkg/fileutil/lock_flock.go":      "package fileutil\nvar _ = needsUnix",
	"pkg/fileutil/lock_unix.go":       "package fileutil\nvar _ = needsUnix",
}

// enterModule writes userFiles, and changes to the user's module.
func enterModule(t *testing.T) (root string) {
	root = t.TempDir()
	files := fstest.MapFS{}
	for name, text := range userFiles {
		files[name] = &fstest.MapFile{Data: []byte(text + "\n")}
	}
	if err := os.CopyFS(root, files); err != nil {
		t.Fatal(err)
	}
	cache, err := goCommand(t.Context(), nil, "env", "GOCACHE")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOCACHE", cache)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("GOPROXY", "off")
	t.Setenv("GOWORK", "")
	t.Chdir(filepath.Join(root, "app"))
	return root
}

func TestBuild_KeepsTheBuildListAndRepeats(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	var binaries [2][]byte
	for i := range binaries {
		enterModule(t)
		var err error
		if binaries[i], _, err = build(t.Context(), ".", "", t.TempDir()); err != nil {
			t.Fatal(err)
		}
		files, _ := os.ReadDir(".")
		text, _ := os.ReadFile("go.mod")
		if string(text) != userFiles["app/go.mod"]+"\n" || len(files) != 2 {
			t.Errorf("the build has changed the module: %v\n%s", files, text)
		}
	}
	if !bytes.Equal(binaries[0], binaries[1]) {
		t.Error("the binary depends on a directory's name")
	}
}

func TestBuild_InTheUsersWorkspace(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	root := enterModule(t)
	work := "go 1.24\nuse ./app\nreplace example.com/proto => ./split\n"
	err := os.CopyFS(root, fstest.MapFS{
		"go.work":      {Data: []byte(work)},
		"split/go.mod": {Data: []byte("module example.com/proto\ngo 1.24\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := build(t.Context(), ".", "", t.TempDir()); err != nil {
		t.Fatal(err)
	}
	if text, _ := os.ReadFile("../go.work"); string(text) != work {
		t.Errorf("the build has changed go.work:\n%s", text)
	}
}

func TestRun_FailsIfNoTestRan(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	enterModule(t)
	test, err := Load(t.Context(), ".", "", io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	defer test.Close(t.Context())
	for pattern, want := range map[string]error{"TestPasses": nil, "TestTypo": errNoTests} {
		passed, err := test.Run(t.Context(), 1, []string{"-test.run=" + pattern}, 0, io.Discard)
		if passed != (want == nil) || !errors.Is(err, want) {
			t.Errorf("-run=%s: passed is %v, with the error %v", pattern, passed, err)
		}
	}
}
