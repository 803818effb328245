package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// A mutant that does not apply any more, or does not compile, shows nothing. Whoever changes the code that it changes makes it anew.
func TestMutants_ApplyAndCompile(t *testing.T) {
	all, err := readMutants(".")
	if err != nil {
		t.Fatal(err)
	}
	c := newCompiler(t, all)
	for _, m := range all {
		if err := c.try(t.TempDir(), m); err != nil {
			t.Errorf("%s: make it anew (HACKING.md, \"Making a mutant\"): %v", m.path, err)
		}
	}
}

func TestCompiler_FindsWhatDoesNotCompile(t *testing.T) {
	const file = "mark/mark.go"
	m := mutant{files: []string{file}}
	c := newCompiler(t, []mutant{m})
	for _, change := range []struct{ old, new, wrong string }{
		{"package mark", "package mark", ""},
		{"func New(", "func unused() { x := 1 }\n\nfunc New(", "declared and not used: x"},
		{"func New(", "func Renamed(", "undefined: mark.New"}, // in the packages that use it
	} {
		dir := t.TempDir()
		if err := c.copy(dir, file); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, file), []byte(strings.Replace(string(text), change.old, change.new, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := c.compile(dir, m); change.wrong == "" && err != nil || change.wrong != "" && (err == nil || !strings.Contains(err.Error(), change.wrong)) {
			t.Errorf("with %q: error %v, want %q", change.new, err, change.wrong)
		}
	}
}

// compiler checks the types of what patches change, in memory. Of all other packages it reads what the Go command has exported. So a mutant takes some
// milliseconds in place of seconds.
type compiler struct {
	tree     string             // its absolute path
	packages map[string]*listed // by import path
	exported types.Importer
	faces    map[string]string // of packages as they are, by import path
	set      *token.FileSet
	parsed   map[string]*ast.File // of the tree, by path
}

// listed is a package as go list tells of it.
type listed struct {
	ImportPath, Dir, Export    string
	GoFiles, TestGoFiles       []string
	Imports, TestImports, Deps []string
	Standard                   bool
}

func newCompiler(t *testing.T, mutants []mutant) *compiler {
	t.Helper()
	for _, tool := range []string{"git", "go"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(tool + " is not there")
		}
	}
	tree, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	c := &compiler{tree: tree, packages: make(map[string]*listed), faces: make(map[string]string), set: token.NewFileSet(), parsed: make(map[string]*ast.File)}
	wanted := []string{"./cmd/detcd-sim"} // what mutants are built for
	for _, m := range mutants {
		for _, f := range m.files {
			wanted = append(wanted, "./"+path.Dir(f))
		}
	}
	changed, err := c.list(wanted)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range changed {
		wanted = append(wanted, p.TestImports...)
	}
	all, err := c.list(wanted, "-deps", "-export")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		c.packages[p.ImportPath] = p
		if strings.HasPrefix(p.Dir, tree) {
			for _, name := range append(p.GoFiles, ".") {
				_, _ = os.Stat(filepath.Join(p.Dir, name)) // go test notes what a test looks at, and runs it again when that has changed
			}
		}
	}
	c.exported = importer.ForCompiler(c.set, "gc", func(path string) (io.ReadCloser, error) {
		p := c.packages[path]
		if p == nil {
			return nil, fmt.Errorf("go list does not tell of %s", path)
		}
		return os.Open(p.Export)
	})
	return c
}

// list asks the Go command for packages.
func (c *compiler) list(packages []string, flags ...string) (all []*listed, err error) {
	slices.Sort(packages)
	args := append([]string{"list", "-json=ImportPath,Dir,Export,GoFiles,TestGoFiles,Imports,TestImports,Deps,Standard"}, flags...)
	cmd := exec.Command("go", append(args, slices.Compact(packages)...)...)
	cmd.Dir, cmd.Stderr = c.tree, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		p := new(listed)
		if err := d.Decode(p); err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

// try applies a mutant's patch to copies of the files that it changes, in dir, and says what is wrong with it.
func (c *compiler) try(dir string, m mutant) error {
	patch, err := filepath.Abs(m.path)
	if err != nil {
		return err
	}
	if err := c.copy(dir, m.files...); err != nil {
		return err
	}
	if err := in(dir, "git", "apply", "--recount", patch); err != nil {
		return err
	}
	return c.compile(dir, m)
}

func (c *compiler) copy(dir string, files ...string) error {
	for _, f := range files {
		data, err := os.ReadFile(filepath.Join(c.tree, f))
		if err != nil {
			return err
		}
		if err := os.MkdirAll(filepath.Join(dir, path.Dir(f)), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, f), data, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// compile checks the packages of a mutant's files, which are in dir; and those that import them, where they see a difference.
func (c *compiler) compile(dir string, m mutant) error {
	t, others := c.trial(dir, m.files), false
	if len(t.changed) == 0 {
		return errors.New("it changes no package")
	}
	for _, name := range t.changed {
		p := c.packages[name]
		// The tests of a package must compile, too, where they are to catch the mutant. (Not those with tags: the Go command would have to export everything once more.)
		tested := slices.Contains(m.test, "./"+c.relative(p.Dir)) && !slices.Contains(m.test, "-tags")
		now, err := t.check(p, tested)
		if err != nil {
			return err
		}
		if c.faces[name] == "" {
			was, err := c.trial("", m.files).check(p, false)
			if err != nil {
				return fmt.Errorf("without the patch: %w", err)
			}
			c.faces[name] = c.face(was)
		}
		others = others || c.face(now) != c.faces[name]
	}
	if !others {
		return nil
	}
	for name, p := range c.packages {
		if !t.concerns(p) {
			continue
		}
		if _, err := t.Import(name); err != nil {
			return err
		}
	}
	return nil
}

// relative is a directory's path within the tree.
func (c *compiler) relative(dir string) string {
	return strings.TrimPrefix(filepath.ToSlash(strings.TrimPrefix(dir, c.tree)), "/")
}

// trial is a tree in which some files differ.
type trial struct {
	*compiler
	dir     string   // has these files
	changed []string // import paths
	checked map[string]*types.Package
}

func (c *compiler) trial(dir string, files []string) *trial {
	t := &trial{compiler: c, dir: dir, checked: make(map[string]*types.Package)}
	for name, p := range c.packages {
		if slices.ContainsFunc(files, func(f string) bool { return !p.Standard && path.Dir(f) == c.relative(p.Dir) }) {
			t.changed = append(t.changed, name)
		}
	}
	return t
}

// face is what others can see of a package.
func (c *compiler) face(p *types.Package) string {
	var text strings.Builder
	for _, name := range p.Scope().Names() {
		o := p.Scope().Lookup(name)
		if !o.Exported() || strings.HasSuffix(c.set.Position(o.Pos()).Filename, "_test.go") {
			continue
		}
		fmt.Fprintln(&text, o)
		if named, is := o.Type().(*types.Named); is {
			for m := range named.Methods() {
				if m.Exported() {
					fmt.Fprintln(&text, m)
				}
			}
		}
	}
	return text.String()
}

// concerns says that the package has changed, or rests on one that has.
func (t *trial) concerns(p *listed) bool {
	return slices.ContainsFunc(t.changed, func(name string) bool { return name == p.ImportPath || slices.Contains(p.Deps, name) })
}

// Import implements types.Importer.
func (t *trial) Import(name string) (*types.Package, error) {
	if p := t.packages[name]; p != nil && t.concerns(p) {
		return t.check(p, false)
	}
	return t.exported.Import(name)
}

// check checks the types of a package, with the tests within it or without.
func (t *trial) check(p *listed, tested bool) (*types.Package, error) {
	if done := t.checked[p.ImportPath]; done != nil {
		return done, nil
	}
	names := slices.Clone(p.GoFiles)
	if tested {
		names = append(names, p.TestGoFiles...)
	}
	var files []*ast.File
	for _, name := range names {
		f, err := t.parse(path.Join(t.relative(p.Dir), name))
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	var wrong []error
	config := types.Config{Importer: t, Sizes: types.SizesFor("gc", runtime.GOARCH), Error: func(err error) { wrong = append(wrong, err) }}
	checked, _ := config.Check(p.ImportPath, t.set, files, nil)
	t.checked[p.ImportPath] = checked
	return checked, errors.Join(wrong...)
}

// parse reads a file of the tree: the one that differs, if there is one.
func (t *trial) parse(name string) (*ast.File, error) {
	if t.dir != "" {
		if data, err := os.ReadFile(filepath.Join(t.dir, name)); err == nil {
			return parser.ParseFile(t.set, name, data, parser.SkipObjectResolution)
		}
	}
	if f := t.parsed[name]; f != nil {
		return f, nil
	}
	f, err := parser.ParseFile(t.set, filepath.Join(t.tree, name), nil, parser.SkipObjectResolution)
	t.parsed[name] = f
	return f, err
}
