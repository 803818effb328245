// Command image builds multi-architecture container images from the binaries, on an empty base and
// without a container runtime. The same binaries and time give byte-identical images.
//
//	image -version 0.1.0 -etcd-version 3.7.5 -commit 1234567 -created 1765000000 -out DIR amd64=DIR
//
// It builds two images with the same files: detcd's own, and a replacement for etcd's (flavor.go).
// Each is written to DIR as an OCI layout, and as an archive for `docker load` for each
// architecture. -push and -push-etcd also push them to a registry. Each includes an SBOM (sbom.go).
package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// defaultUID is the usual non-root user of images on an empty base.
const defaultUID = 65532

// programs are the binaries, each with its name in etcd's image, if any.
var programs = [][2]string{{"detcd", "etcd"}, {"detcdctl", "etcdctl"}, {"detcdutl", "etcdutl"}, {"detcd-proxy", ""}}

// release identifies the build in an image.
type release struct {
	version, commit string
	etcdVersion     string // of the API
	created         time.Time
}

func main() {
	var r release
	flag.StringVar(&r.version, "version", "", "version of detcd")
	flag.StringVar(&r.etcdVersion, "etcd-version", "", "version of etcd that detcd reports")
	flag.StringVar(&r.commit, "commit", "", "commit that the binaries were built from")
	created := flag.Int64("created", 0, "time of all files, in seconds since 1970")
	out := flag.String("out", "", "directory for the layouts and archives")
	push := flag.String("push", "",
		"repository to push detcd's image to, or repository:tag; credentials are those of `docker login`")
	pushEtcd := flag.String("push-etcd", "", "like -push, for the image that replaces etcd's")
	flag.Parse()
	r.created = time.Unix(*created, 0).UTC()
	err := r.write(r.detcdFlavor(), *out, *push, flag.Args())
	if err == nil {
		err = r.write(r.etcdFlavor(), *out, *pushEtcd, flag.Args())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

// write writes an image of the builds, which are ARCH=DIR, to the directory out. Unless push is
// empty, it also pushes the image there.
func (r release) write(f flavor, out, push string, builds []string) error {
	names, err := f.references(f.repository)
	if err != nil {
		return err
	}
	path := filepath.Join(out, fmt.Sprintf("detcd_%s_%s", r.version, f.fileSuffix))
	if err := errors.Join(os.RemoveAll(path), os.MkdirAll(out, 0o755)); err != nil {
		return err
	}
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, build := range builds {
		arch, dir, _ := strings.Cut(build, "=")
		img, err := r.image(f, arch, dir)
		if err != nil {
			return fmt.Errorf("the image for %s: %w", arch, err)
		}
		platform := v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: platform})
		// Use one name: the library writes several in random order.
		archive := fmt.Sprintf("%s_linux_%s.tar", path, arch)
		if err := tarball.WriteToFile(archive, names[0], img); err != nil {
			return err
		}
	}
	if _, err := layout.Write(path, index); err != nil {
		return err
	}
	digest, err := index.Digest()
	if err != nil {
		return err
	}
	fmt.Println(names[0], digest)
	if push == "" {
		return nil
	}
	if names, err = f.references(push); err != nil {
		return err
	}
	for _, ref := range names {
		err := remote.WriteIndex(ref, index, remote.WithAuthFromKeychain(authn.DefaultKeychain))
		if err != nil {
			return fmt.Errorf("push %s: %w", ref, err)
		}
	}
	return nil
}

// image builds the image for one architecture from the binaries in dir.
func (r release) image(f flavor, arch, dir string) (v1.Image, error) {
	base, err := r.layer(addSystemFiles)
	if err != nil {
		return nil, err
	}
	sbom, err := r.sbom(arch, dir)
	if err != nil {
		return nil, err
	}
	binaries, err := r.layer(func(files *tarWriter) error {
		files.file(sbomPath, 0o644, sbom)
		return addPrograms(files, dir)
	})
	if err != nil {
		return nil, err
	}
	img := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	if img, err = mutate.AppendLayers(img, base, binaries); err != nil {
		return nil, err
	}
	// Command, directory and ports are those of etcd's own image.
	return mutate.ConfigFile(img, &v1.ConfigFile{
		OS: "linux", Architecture: arch, Created: v1.Time{Time: r.created}, RootFS: rootFS(img), History: []v1.History{},
		Config: v1.Config{
			Cmd:          []string{"/usr/local/bin/etcd"},
			WorkingDir:   "/var/lib/etcd",
			User:         fmt.Sprintf("%d:%d", f.uid, f.uid),
			Env:          []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt"},
			ExposedPorts: map[string]struct{}{"2379/tcp": {}, "2380/tcp": {}},
			Labels: map[string]string{
				"org.opencontainers.image.title":       "detcd",
				"org.opencontainers.image.description": "A replicated key-value store with the etcd v3 API",
				"org.opencontainers.image.version":     r.version,
				"org.opencontainers.image.revision":    r.commit,
				"org.opencontainers.image.created":     r.created.Format(time.RFC3339),
				"org.opencontainers.image.source":      "https://github.com/detcd/detcd",
				"org.opencontainers.image.licenses":    "Apache-2.0",
			},
		},
	})
}

// rootFS returns the layers of an in-memory image.
func rootFS(img v1.Image) v1.RootFS {
	config, err := img.ConfigFile()
	if err != nil {
		panic(err)
	}
	return config.RootFS
}

// addSystemFiles adds users, CA certificates, /tmp and the data directories. Those belong to the
// default user and to group 0, so that any user in that group can write there too.
func addSystemFiles(files *tarWriter) error {
	var caBundle bytes.Buffer
	for root := range bundle.Roots() {
		if root.Constraint == nil { // a PEM file cannot express constraints
			// cannot fail
			_ = pem.Encode(&caBundle, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})
		}
	}
	files.dir("tmp", 0o1777, 0, 0)
	// the last is the Helm chart's volume
	for _, dir := range []string{"var/etcd", "var/lib/etcd", "var/lib/detcd", "bitnami/etcd"} {
		files.dir(dir, 0o775, defaultUID, 0)
	}
	files.file("etc/passwd", 0o644, []byte(fmt.Sprintf("root:x:0:0:root:/root:/sbin/nologin\ndetcd:x:%d:%d:detcd:/var/lib/detcd:/sbin/nologin\n", defaultUID, defaultUID)))
	files.file("etc/group", 0o644, []byte(fmt.Sprintf("root:x:0:\ndetcd:x:%d:\n", defaultUID)))
	// runtimes replace it
	files.file("etc/hosts", 0o644, []byte("127.0.0.1 localhost\n::1 localhost\n"))
	files.file("etc/ssl/certs/ca-certificates.crt", 0o644, caBundle.Bytes())
	return nil
}

func addPrograms(files *tarWriter, dir string) error {
	for _, p := range programs {
		content, err := os.ReadFile(filepath.Join(dir, p[0]))
		if err != nil {
			return err
		}
		files.file("usr/local/bin/"+p[0], 0o755, content)
		if p[1] != "" {
			// A hard link: installers fetch etcdctl with `docker cp`, which follows no symlink.
			files.add(tar.Header{Typeflag: tar.TypeLink, Name: "usr/local/bin/" + p[1],
				Linkname: "usr/local/bin/" + p[0], Mode: 0o755}, nil)
		}
	}
	return nil
}

// layer builds a layer from the files that fill adds.
func (r release) layer(fill func(*tarWriter) error) (v1.Layer, error) {
	var archive bytes.Buffer
	files := &tarWriter{w: tar.NewWriter(&archive), modTime: r.created, seen: map[string]bool{".": true}}
	if err := fill(files); err != nil {
		return nil, err
	}
	if files.err == nil {
		files.err = files.w.Close()
	}
	if files.err != nil {
		return nil, files.err
	}
	opener := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive.Bytes())), nil }
	return tarball.LayerFromOpener(opener, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
}

// tarWriter writes an archive in which all files have the same time, and each directory precedes
// its contents. err is the first error.
type tarWriter struct {
	w       *tar.Writer
	modTime time.Time
	seen    map[string]bool // directories
	err     error
}

func (w *tarWriter) add(header tar.Header, content []byte) {
	if parent := filepath.Dir(strings.TrimSuffix(header.Name, "/")); !w.seen[parent] {
		w.dir(parent, 0o755, 0, 0)
	}
	header.ModTime = w.modTime
	header.Size = int64(len(content))
	header.Format = tar.FormatPAX
	if w.err == nil {
		w.err = w.w.WriteHeader(&header)
	}
	if w.err == nil {
		_, w.err = w.w.Write(content)
	}
}

func (w *tarWriter) dir(name string, mode int64, uid, gid int) {
	w.seen[name] = true
	w.add(tar.Header{Typeflag: tar.TypeDir, Name: name + "/", Mode: mode, Uid: uid, Gid: gid}, nil)
}

func (w *tarWriter) file(name string, mode int64, content []byte) {
	w.add(tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: mode}, content)
}
