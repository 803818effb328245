package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const root = "../../.."

// runMake runs make in the repository, and returns all that it prints.
func runMake(args ...string) (string, error) {
	said, err := exec.Command("make", append([]string{"-C", root}, args...)...).CombinedOutput()
	return string(said), err
}

// current is the release that `make image` builds.
func current(t *testing.T) release {
	t.Helper()
	said, err := runMake("-n", "image")
	found := regexp.MustCompile(` -version (\d\S+) -etcd-version (\d\S+) `).FindStringSubmatch(said)
	if err != nil || found == nil {
		t.Fatalf("make image gives no versions, error %v:\n%s", err, said)
	}
	return release{version: found[1], etcdVersion: found[2]}
}

// Manifests, pages and workflows name only images, tags and archives that `make image` builds.
func TestNames_AreThoseThatAreBuilt(t *testing.T) {
	r := current(t)
	built := []string{"ghcr.io/detcd"}
	for _, f := range []flavor{r.detcdFlavor(), r.etcdFlavor()} {
		built = append(built, f.repository, "dist/detcd_"+r.version+"_"+f.fileSuffix+"_linux_amd64.tar")
		for _, tag := range f.tags {
			built = append(built, tag, f.repository+":"+tag)
		}
	}
	built = append(built, "busybox:1.37") // prunes old backups
	named := regexp.MustCompile(`(?m)(?:^ +image: (\S+))|(ghcr\.io/detcd[\w/:.-]*\w)|` +
		`(dist/detcd_\S+\.tar)|(v[\d.]+-detcd[\w.-]*\w)|(?:imageTag|version): (v\d[\w.-]*)`)
	count := 0
	for _, pattern := range []string{
		"README.md", "docs/*.md", "deploy/*.md", "deploy/compose/*.yaml", "deploy/kube*/*.yaml",
		".github/workflows/release.yaml",
	} {
		paths, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil || len(paths) == 0 {
			t.Fatalf("no %s, error %v", pattern, err)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range named.FindAllStringSubmatch(string(text), -1) {
				count++
				if name := strings.Join(m[1:], ""); !slices.Contains(built, name) {
					t.Errorf("%s names %s, and make image builds %q", path, name, built)
				}
			}
		}
	}
	if count < 12 {
		t.Errorf("only %d names were found", count)
	}
}

// A release pushes both images under the names that the manifests have.
func TestRelease_PushesWhatManifestsName(t *testing.T) {
	r := current(t)
	workflow, err := os.ReadFile(filepath.Join(root, ".github/workflows/release.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	pushes := "make release PUSH=" + r.detcdFlavor().repository + " PUSH_ETCD=" + r.etcdFlavor().repository + "\n"
	before, _, found := strings.Cut(string(workflow), pushes)
	if !found || !strings.Contains(before, "make release-tag TAG=") {
		t.Errorf("release.yaml must run make release-tag, and then %s", pushes)
	}
	if said, err := runMake("release-tag", "TAG=v"+r.version); err != nil {
		t.Errorf("the tag of this version is refused: %s", said)
	}
	if said, err := runMake("release-tag", "TAG=v0.0.1"); err == nil || !strings.Contains(said, r.version) {
		t.Errorf("the tag of another version: error %v, %s", err, said)
	}
}
