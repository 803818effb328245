//go:build linux

package release_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const root = "../.."

// output runs a command in the root of the repository.
func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath(name); err != nil {
		t.Skip(err)
	}
	cmd := exec.Command(name, args...)
	cmd.Dir = root
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

func read(t *testing.T, path ...string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// pack builds the packages and an archive around empty binaries, and returns them by extension.
func pack(t *testing.T) map[string]string {
	dist := t.TempDir()
	built := regexp.MustCompile(`\$\{DIST\}/((?:linux-|share/)[^"]+)`)
	for _, m := range built.FindAllStringSubmatch(string(read(t, "nfpm.yaml")), -1) {
		path := filepath.Join(dist, strings.ReplaceAll(m[1], "${ARCH}", "amd64"))
		output(t, "install", "-D", os.DevNull, path)
	}
	output(t, "make", "packages", "archives", "DIST="+dist, "ARCHES=amd64", "ARCHIVED=linux-amd64",
		"--old-file=_shares", "--old-file="+filepath.Join(dist, "linux-amd64"))
	files := map[string]string{}
	for _, ext := range []string{"deb", "rpm", "tar.gz"} {
		found, _ := filepath.Glob(filepath.Join(dist, "*."+ext))
		if len(found) != 1 {
			t.Fatalf("got %v, want one .%s", found, ext)
		}
		files[ext] = found[0]
	}
	return files
}

// equalOrUnlinked compares a shipped line with its source, and allows for unlink.sh.
func equalOrUnlinked(shipped, source string) bool {
	return shipped == source ||
		strings.Contains(source, "](") && strings.Contains(shipped, "` in the source tree")
}

func TestPackages_ShipThePagesThatMessagesName(t *testing.T) {
	pages := strings.Fields(output(t, "grep", "-rohE", `\b(docs|deploy)/[A-Za-z-]+\.md`,
		"--include=*.go", "--include=*.yaml", "--exclude-dir=node_modules",
		"cmd", "deploy", "embed", "netio", "node", "statemachine"))
	slices.Sort(pages)
	pages = slices.Compact(pages)
	if !slices.Contains(pages, "docs/disaster-recovery.md") {
		t.Fatalf("found only %v", pages)
	}
	compare := func(t *testing.T, dir string) {
		for _, page := range pages {
			shipped := strings.Split(string(read(t, dir, page)), "\n")
			source := strings.Split(string(read(t, root, page)), "\n")
			if !slices.EqualFunc(shipped, source, equalOrUnlinked) {
				t.Errorf("%s differs from its source", page)
			}
		}
	}
	files := pack(t)
	t.Run("archive", func(t *testing.T) {
		dir := t.TempDir()
		output(t, "tar", "-xf", files["tar.gz"], "-C", dir, "--strip-components=1")
		compare(t, dir)
	})
	t.Run("deb", func(t *testing.T) {
		dir := t.TempDir()
		output(t, "dpkg-deb", "--extract", files["deb"], dir)
		compare(t, filepath.Join(dir, "usr/share/doc/detcd"))
		read(t, dir, "usr/share/doc/detcd/deploy/systemd/cutover.sh")
		mode := output(t, "stat", "--printf=%a", filepath.Join(dir, "etc/default/detcd"))
		if mode != "600" {
			t.Errorf("the settings can hold credentials, but have mode %s", mode)
		}
	})
	t.Run("rpm", func(t *testing.T) {
		// The uncompressed header lists directories and base names as C strings.
		rpm := string(read(t, files["rpm"]))
		for _, page := range pages {
			dir, name := filepath.Split("/usr/share/doc/detcd/" + page)
			if !strings.Contains(rpm, dir+"\x00") || !strings.Contains(rpm, name+"\x00") {
				t.Errorf("%s is missing", page)
			}
		}
	})
	t.Run("reproducible", func(t *testing.T) {
		for ext, again := range pack(t) {
			if !bytes.Equal(read(t, again), read(t, files[ext])) {
				t.Errorf("two builds of the .%s differ", ext)
			}
		}
	})
}
