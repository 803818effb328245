package suite

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// DependOnSources makes go test's cached result depend on every file of the module. The cache sees
// only what the test process itself reads. So a test that builds a program would otherwise keep
// passing after that program has changed.
func DependOnSources(t testing.TB) {
	t.Helper()
	if err := listSources(); err != nil {
		t.Fatal(err)
	}
}

// listSources opens each directory, which records the size and time of its files.
var listSources = sync.OnceValue(func() error {
	return filepath.WalkDir(moduleRoot, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() || path == moduleRoot {
			return err
		}
		name := entry.Name()
		output := slices.Contains([]string{"bin", "tmp", "node_modules"}, name) ||
			strings.HasSuffix(name, ".etcd")
		if output || name[0] == '.' {
			return fs.SkipDir
		}
		return nil
	})
})

// moduleRoot is found at startup, as a test may change its working directory.
var moduleRoot = func() string {
	start, _ := os.Getwd() // after a failure the walk reports the empty path
	for dir := start; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
	return start
}()

// MakeTargets returns the targets that `make help` lists, which are all that a page or a workflow
// may name.
func MakeTargets(t testing.TB) (targets []string) {
	t.Helper()
	DependOnSources(t)
	help, err := exec.Command("make", "-C", moduleRoot, "--no-print-directory", "help").Output()
	if err != nil {
		t.Fatal("make help:", err)
	}
	for line := range strings.Lines(string(help)) {
		targets = append(targets, strings.Fields(line)[0])
	}
	return targets
}
