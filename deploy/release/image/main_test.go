package main

import (
	"archive/tar"
	"errors"
	"io"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	cyclonedx "github.com/CycloneDX/cyclonedx-go"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

func TestImage_IsTheSameEachTimeAndHasWhatItNeeds(t *testing.T) {
	dir := t.TempDir()
	builds := []string{"amd64=" + filepath.Join(dir, "amd64"), "arm64=" + filepath.Join(dir, "arm64")}
	program := filepath.Join(dir, "program")
	if said, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", program, "./testdata/program").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	binary, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	for _, arch := range []string{"amd64", "arm64"} {
		if err := os.Mkdir(filepath.Join(dir, arch), 0o755); err != nil {
			t.Fatal(err)
		}
		for _, p := range programs {
			if err := os.WriteFile(filepath.Join(dir, arch, p[0]), append(slices.Clone(binary), p[0]+" for "+arch...), 0o700); err != nil {
				t.Fatal(err)
			}
		}
	}
	hub := httptest.NewServer(registry.New())
	defer hub.Close()
	host := strings.TrimPrefix(hub.URL, "http://")
	r := release{version: "1.2.3", etcdVersion: "3.7.9", commit: "abc", created: time.Unix(1765000000, 0).UTC()}
	for _, want := range []struct {
		flavor             flavor
		file, loaded, user string
		push               string
		pushed             []string
	}{
		{r.detcdFlavor(), "detcd_1.2.3_image", "ghcr.io/detcd/detcd:1.2.3", "65532:65532",
			"/detcd", []string{"/detcd:1.2.3"}},
		{r.detcdFlavor(), "detcd_1.2.3_image", "ghcr.io/detcd/detcd:1.2.3", "65532:65532",
			"/detcd:mine", []string{"/detcd:mine"}},
		{r.etcdFlavor(), "detcd_1.2.3_etcd-image", "ghcr.io/detcd/etcd:v3.7.9", "0:0",
			"/etcd", []string{"/etcd:v3.7.9", "/etcd:v3.7.9-detcd.1.2.3"}},
	} {
		one, two := t.TempDir(), t.TempDir()
		err := errors.Join(r.write(want.flavor, one, host+want.push, builds), r.write(want.flavor, two, "", builds))
		if err != nil {
			t.Fatal(err)
		}
		for _, pushed := range want.pushed {
			checkPushed(t, host+pushed, filepath.Join(one, want.file), filepath.Join(two, want.file))
		}
		tag, err := name.NewTag(want.loaded)
		if err != nil {
			t.Fatal(err)
		}
		for _, arch := range []string{"amd64", "arm64"} {
			img, err := tarball.ImageFromPath(filepath.Join(one, want.file+"_linux_"+arch+".tar"), &tag)
			if err != nil {
				t.Fatal(err)
			}
			check(t, img, arch, want.user)
		}
	}
}

// checkPushed holds that a registry has an image for both architectures, the same as the layouts.
func checkPushed(t *testing.T, reference string, layouts ...string) {
	t.Helper()
	ref, err := name.ParseReference(reference)
	if err != nil {
		t.Fatal(err)
	}
	index, err := remote.Index(ref)
	if err != nil {
		t.Fatal(err)
	}
	if err := validate.Index(index); err != nil {
		t.Error(err)
	}
	pushed, _ := index.Digest()
	for _, path := range layouts {
		stored, err := layout.ImageIndexFromPath(path)
		if err != nil {
			t.Fatal(err)
		}
		if digest, _ := stored.Digest(); digest != pushed {
			t.Errorf("%s has %s, and the registry %s", path, digest, pushed)
		}
	}
	if manifest, err := index.IndexManifest(); err != nil || len(manifest.Manifests) != 2 {
		t.Errorf("%v, error %v", manifest, err)
	}
}

func check(t *testing.T, img v1.Image, arch, user string) {
	t.Helper()
	config, err := img.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	if config.Architecture != arch || config.Config.Labels["org.opencontainers.image.version"] != "1.2.3" {
		t.Errorf("%s: the image says %+v", arch, config)
	}
	// Hosts give the command `etcd` or its whole path, and an entry point would come before that.
	if c := config.Config; c.User != user || len(c.Entrypoint) > 0 ||
		!slices.Equal(c.Cmd, []string{"/usr/local/bin/etcd"}) || !strings.Contains(c.Env[0], ":/usr/local/bin:") {
		t.Errorf("%s: want user %s and etcd's command on the path; the image says %+v", arch, user, c)
	}
	all := mutate.Extract(img)
	defer all.Close()
	found := map[string]string{}
	for archive := tar.NewReader(all); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		if header.Typeflag == tar.TypeSymlink {
			t.Errorf("%s is a symlink, which dangles after `docker cp`", header.Name)
		}
		content, _ := io.ReadAll(archive)
		found["/"+strings.TrimSuffix(header.Name, "/")] = header.Linkname + string(content)
	}
	for _, p := range programs {
		if !strings.HasSuffix(found["/usr/local/bin/"+p[0]], p[0]+" for "+arch) || p[1] != "" && found["/usr/local/bin/"+p[1]] != "usr/local/bin/"+p[0] {
			t.Errorf("%s: %s has %d bytes of another program, and %s leads to %q", arch, p[0], len(found["/usr/local/bin/"+p[0]]), p[1], found["/usr/local/bin/"+p[1]])
		}
	}
	if _, ok := found[config.Config.Cmd[0]]; !ok {
		t.Errorf("there is no %s", config.Config.Cmd[0])
	}
	if _, ok := found[config.Config.WorkingDir]; !ok {
		t.Errorf("there is no %s", config.Config.WorkingDir)
	}
	if strings.Count(found["/etc/ssl/certs/ca-certificates.crt"], "BEGIN CERTIFICATE") < 50 {
		t.Error("authorities are missing")
	}
	checkMaterials(t, found["/"+sbomPath])
}

// checkMaterials looks for the modules that the programs were made of, and for those that the image has by itself.
func checkMaterials(t *testing.T, text string) {
	t.Helper()
	var bom cyclonedx.BOM
	if err := cyclonedx.NewBOMDecoder(strings.NewReader(text), cyclonedx.BOMFileFormatJSON).Decode(&bom); err != nil {
		t.Fatal(err)
	}
	listed := map[string]bool{}
	for _, c := range *bom.Components {
		listed[c.Name] = c.Version != "" && strings.HasSuffix(c.PackageURL, "@"+c.Version) || c.Type == cyclonedx.ComponentTypeApplication && c.Version == "1.2.3"
	}
	for _, name := range []string{"detcd", "detcdctl", "detcdutl", "std", "github.com/CycloneDX/cyclonedx-go"} {
		if !listed[name] {
			t.Errorf("%s is not among the materials, with its version: %v", name, listed)
		}
	}
}
