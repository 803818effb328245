package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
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
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

var only = flag.String("only", "", "check only the mutants whose names match this `regexp`")

// loadChosen returns the module's source and the mutants that -only selects.
func loadChosen(t *testing.T) (*source, []mutant) {
	t.Helper()
	src, err := loadSource("../..")
	if err != nil {
		t.Fatal(err)
	}
	all, err := readMutants(".")
	if err != nil {
		t.Fatal(err)
	}
	wanted := regexp.MustCompile(*only)
	chosen := slices.DeleteFunc(all, func(m mutant) bool { return !wanted.MatchString(m.name) })
	if len(chosen) == 0 {
		t.Fatalf("no mutant matches -only=%s", *only)
	}
	return src, chosen
}

// This test compiles nothing, so it takes seconds even after a large change.
func TestMutants_Apply(t *testing.T) {
	src, mutants := loadChosen(t)
	tests := make(map[string][]string) // by package
	for _, m := range mutants {
		if _, err := src.locate(m); err != nil {
			t.Error(err)
		}
		if _, err := os.Stat(filepath.Join(src.root, m.plan)); err != nil {
			t.Errorf("%s: Plan: %v", m.path, err)
		}
		if m.test == nil {
			continue
		}
		// go test passes if -run matches nothing, so the mutant of a moved test would survive.
		if tests[m.test.pkg] == nil {
			tests[m.test.pkg] = listTests(t, filepath.Join(src.root, m.test.pkg))
		}
		top, _, _ := strings.Cut(m.test.run, "/")
		if !slices.ContainsFunc(tests[m.test.pkg], regexp.MustCompile(top).MatchString) {
			t.Errorf("%s: Test: %s has no test that matches %s", m.path, m.test.pkg, top)
		}
	}
}

var testFunc = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w*)\(`)

func listTests(t *testing.T, dir string) (names []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range testFunc.FindAllSubmatch(text, -1) {
			names = append(names, string(match[1]))
		}
	}
	return names
}

func TestMutants_ApplyAndCompile(t *testing.T) {
	if *only == "" {
		suite.Long(t, suite.Deterministic)
	}
	src, mutants := loadChosen(t)
	if !suite.Nightly() && *only == "" { // TestMutants_CompileTogether has the shared ones
		mutants = slices.DeleteFunc(mutants, func(m mutant) bool {
			_, shared := src.mutatedBodies(m)
			return shared
		})
	}
	overlays := make([]overlay, len(mutants))
	for i, m := range mutants {
		files, err := src.mutate(m)
		if err != nil {
			t.Errorf("%s does not apply: %v", m.path, err)
		}
		overlays[i] = files
	}
	c := newChecker(t, src.root, overlays...)
	for i, m := range mutants {
		if err := c.check(overlays[i], m.test); err != nil {
			t.Errorf("%s does not compile: %v", m.path, err)
		}
	}
}

func TestChecker_FindsTypeErrors(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	src, _ := loadChosen(t)
	c := newChecker(t, src.root, overlay{"internal/mark/mark.go": ""})
	for edit, want := range map[string]string{
		"+ name += strconv.Itoa(1)": "",
		"+ x := 1":                  "declared and not used: x",
		"- New\n+ Renamed":          "undefined: mark.New", // in the packages that import it
	} {
		files, err := src.mutate(testMutant(t, "@@ mark.New\n"+edit))
		if err != nil {
			t.Fatal(err)
		}
		err = c.check(files, nil)
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got error %v, want %q", edit, err, want)
		}
	}
}

// checker type-checks mutated packages in memory, and reads all others from export data. So a
// mutant takes milliseconds instead of seconds.
type checker struct {
	root     string
	packages map[string]*listedPackage // by import path
	exported types.Importer
	apis     map[string]string // of the unmutated packages, by import path
	set      *token.FileSet
	parsed   map[string]*ast.File // unmutated files, by path
}

// listedPackage is a part of the output of go list.
type listedPackage struct {
	ImportPath, Dir, Export string
	GoFiles, TestGoFiles    []string
	TestImports, Deps       []string
}

// newChecker prepares to check the given overlays.
func newChecker(t *testing.T, root string, overlays ...overlay) *checker {
	t.Helper()
	c := &checker{
		root:     root,
		packages: make(map[string]*listedPackage),
		apis:     make(map[string]string),
		set:      token.NewFileSet(),
		parsed:   make(map[string]*ast.File),
	}
	wanted := []string{"./cmd/detcd-sim"}
	for _, files := range overlays {
		for name := range files {
			wanted = append(wanted, "./"+path.Dir(name))
		}
	}
	for _, p := range c.list(t, wanted) {
		wanted = append(wanted, p.TestImports...)
	}
	for _, p := range c.list(t, wanted, "-deps", "-export") {
		c.packages[p.ImportPath] = p
	}
	c.exported = importer.ForCompiler(c.set, "gc", func(path string) (io.ReadCloser, error) {
		p := c.packages[path]
		if p == nil {
			return nil, fmt.Errorf("%s is not among the listed dependencies", path)
		}
		return os.Open(p.Export)
	})
	return c
}

func (c *checker) list(t *testing.T, packages []string, flags ...string) (all []*listedPackage) {
	t.Helper()
	const fields = "-json=ImportPath,Dir,Export,GoFiles,TestGoFiles,TestImports,Deps"
	packages = slices.Compact(slices.Sorted(slices.Values(packages)))
	cmd := exec.Command("go", slices.Concat([]string{"list", fields}, flags, packages)...)
	cmd.Dir = c.root
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		p := new(listedPackage)
		if err := d.Decode(p); err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	return all
}

// check type-checks the packages that an overlay changes, and their importers if an API changes.
func (c *checker) check(files overlay, test *testCommand) error {
	mutated := c.newBuild(files)
	apiChanged := false
	for _, name := range mutated.changed {
		p := c.packages[name]
		// The tests that must catch the mutant have to compile, too. Those with build tags are
		// skipped, because they would need a second set of export data.
		withTests := test != nil && test.tags == "" && filepath.Join(c.root, test.pkg) == p.Dir
		after, err := mutated.check(p, withTests)
		if err != nil {
			return err
		}
		if c.apis[name] == "" {
			before, err := c.newBuild(nil).check(p, false)
			if err != nil {
				return fmt.Errorf("without the mutant: %w", err)
			}
			c.apis[name] = c.api(before)
		}
		apiChanged = apiChanged || c.api(after) != c.apis[name]
	}
	if !apiChanged {
		return nil
	}
	for name, p := range c.packages {
		if !mutated.affects(p) {
			continue
		}
		if _, err := mutated.Import(name); err != nil {
			return err
		}
	}
	return nil
}

// api describes the exported declarations of a package.
func (c *checker) api(p *types.Package) string {
	var text strings.Builder
	for _, name := range p.Scope().Names() {
		o := p.Scope().Lookup(name)
		if !o.Exported() || strings.HasSuffix(c.set.Position(o.Pos()).Filename, "_test.go") {
			continue
		}
		fmt.Fprintln(&text, o)
		if named, ok := o.Type().(*types.Named); ok {
			for m := range named.Methods() {
				if m.Exported() {
					fmt.Fprintln(&text, m)
				}
			}
		}
	}
	return text.String()
}

// checkedBuild is the module with one overlay applied.
type checkedBuild struct {
	*checker
	files   overlay
	changed []string // import paths
	checked map[string]*types.Package
}

func (c *checker) newBuild(files overlay) *checkedBuild {
	b := &checkedBuild{checker: c, files: files, checked: make(map[string]*types.Package)}
	dirs := make(map[string]bool)
	for name := range files {
		dirs[filepath.Join(c.root, path.Dir(name))] = true
	}
	for name, p := range c.packages {
		if dirs[p.Dir] {
			b.changed = append(b.changed, name)
		}
	}
	return b
}

// affects reports whether the overlay changes p or one of its dependencies.
func (b *checkedBuild) affects(p *listedPackage) bool {
	return slices.ContainsFunc(b.changed, func(name string) bool {
		return name == p.ImportPath || slices.Contains(p.Deps, name)
	})
}

// Import implements types.Importer.
func (b *checkedBuild) Import(name string) (*types.Package, error) {
	if p := b.packages[name]; p != nil && b.affects(p) {
		return b.check(p, false)
	}
	return b.exported.Import(name)
}

func (b *checkedBuild) check(p *listedPackage, withTests bool) (*types.Package, error) {
	if done := b.checked[p.ImportPath]; done != nil {
		return done, nil
	}
	names := p.GoFiles
	if withTests {
		names = slices.Concat(names, p.TestGoFiles)
	}
	for name := range b.files {
		dir, base := filepath.Split(filepath.Join(b.root, name))
		if base == switchFileName && filepath.Clean(dir) == p.Dir {
			names = append(slices.Clip(names), base)
		}
	}
	var files []*ast.File
	for _, name := range names {
		f, err := b.parse(filepath.Join(p.Dir, name))
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	var errs []error
	config := types.Config{
		Importer: b,
		Sizes:    types.SizesFor("gc", runtime.GOARCH),
		Error:    func(err error) { errs = append(errs, err) },
	}
	checked, _ := config.Check(p.ImportPath, b.set, files, nil) // errs has all errors
	b.checked[p.ImportPath] = checked
	return checked, errors.Join(errs...)
}

func (b *checkedBuild) parse(absolute string) (*ast.File, error) {
	name, err := filepath.Rel(b.root, absolute)
	if err != nil {
		return nil, err
	}
	if text, ok := b.files[filepath.ToSlash(name)]; ok {
		return parser.ParseFile(b.set, name, text, parser.SkipObjectResolution)
	}
	if f := b.parsed[name]; f != nil {
		return f, nil
	}
	f, err := parser.ParseFile(b.set, absolute, nil, parser.SkipObjectResolution)
	b.parsed[name] = f
	return f, err
}
