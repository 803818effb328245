package replay

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// patchedDir is where the patched dependencies appear, next to the user's go.mod or go.work. The
// binary records this path, so a temporary one would change it at every build.
const patchedDir = ".detcd-replay"

// overlay shows the go command the user's go.mod or go.work with replacements for the patched
// dependencies. The build list stays exactly the native one, which a workspace around a single
// module would not ensure, and nothing is written to the user's directories.
type overlay struct {
	// Replace maps the paths that the go command sees to real files: see "go help build".
	Replace map[string]string
	// temp holds the files that exist only for this build.
	temp string
	// manifest is the path of the go.work, or of the go.mod if there is none.
	manifest string
}

// writeOverlay writes the overlay to the empty directory temp, and returns its path.
func writeOverlay(ctx context.Context, temp string) (string, error) {
	text, err := goCommand(ctx, nil, "env", "-json", "GOWORK", "GOMOD")
	if err != nil {
		return "", err
	}
	var env struct{ GOWORK, GOMOD string }
	if err := json.Unmarshal([]byte(text), &env); err != nil {
		return "", err
	}
	o := overlay{Replace: map[string]string{}, temp: temp, manifest: env.GOWORK}
	edit := []string{"work", "edit", "-print"}
	if env.GOWORK == "" || env.GOWORK == "off" {
		o.manifest = env.GOMOD
		edit[0] = "mod"
	}
	for _, p := range patches {
		if err := o.addPatched(ctx, p); err != nil {
			return "", err
		}
		edit = append(edit, "-replace="+p.module+"=./"+patchedDir+"/"+p.dir)
	}
	edited, err := goCommand(ctx, nil, append(edit, o.manifest)...)
	if err != nil {
		return "", err
	}
	if err := o.add(o.manifest, edited+"\n"); err != nil {
		return "", err
	}
	encoded, err := json.Marshal(o)
	if err != nil {
		return "", err
	}
	path := filepath.Join(temp, "overlay.json")
	return path, os.WriteFile(path, encoded, 0o644)
}

// addPatched adds all files of a dependency, with the patch applied.
func (o *overlay) addPatched(ctx context.Context, p patch) error {
	// Unlike "go list -m", this downloads the module if it is only vendored.
	source, err := goCommand(ctx, wasip1,
		"list", "-mod=readonly", "-find", "-f={{.Module.Dir}}", p.module+"/"+p.dir)
	if err != nil {
		return fmt.Errorf("%w\nDoes the module use detcdtest?", err)
	}
	root := filepath.Join(filepath.Dir(o.manifest), patchedDir, p.dir)
	err = fs.WalkDir(os.DirFS(source), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			o.Replace[filepath.Join(root, name)] = filepath.Join(source, name)
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, name := range p.remove {
		path := filepath.Join(root, p.dir, name)
		if o.Replace[path] == "" {
			return fmt.Errorf("this version of %s is not supported: it has no %s", p.module, name)
		}
		delete(o.Replace, path)
	}
	return o.add(filepath.Join(root, p.dir, "stub_wasip1.go"), p.stub)
}

// add makes the go command see text at path.
func (o *overlay) add(path, text string) error {
	real := filepath.Join(o.temp, fmt.Sprint(len(o.Replace), "-", filepath.Base(path)))
	o.Replace[path] = real
	return os.WriteFile(real, []byte(text), 0o644)
}
