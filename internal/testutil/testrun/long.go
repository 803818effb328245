package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// The stages of package suite.
const (
	deterministic = "Deterministic"
	realTime      = "RealTime"
)

// testPackage has the tests of one package that call package suite.
type testPackage struct {
	path string
	// long has the tests that the quick tier skips or shortens, by stage.
	long  map[string][]string
	flaky []string
}

// runLong runs the tests of a stage that the quick tier has skipped or shortened.
func (r *report) runLong(stage string, flags []string, jobs int) error {
	all, err := scanPackages(".")
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(p testPackage) bool { return len(p.long[stage]) == 0 })
	if len(all) == 0 {
		return fmt.Errorf("no test has the stage %q: use %s or %s", stage, deterministic, realTime)
	}
	// The largest start first, so that none is left running alone.
	slices.SortStableFunc(all, func(p, q testPackage) int {
		return len(q.long[stage]) - len(p.long[stage])
	})
	return inParallel(all, jobs, func(p testPackage) error {
		names := "-run=^(" + strings.Join(p.long[stage], "|") + ")$"
		return r.goTest(goTest{packages: []string{p.path}, flags: append([]string{names}, flags...)})
	})
}

// scanPackages reads the calls of package suite in the module at root. The source is the only
// list, so a test cannot leave the quick tier without joining a stage.
func scanPackages(root string) (all []testPackage, err error) {
	list := exec.Command("go", "list", "-C", root,
		"-json=ImportPath,Dir,GoFiles,TestGoFiles,XTestGoFiles", "./...")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var listed struct {
			ImportPath, Dir                    string
			GoFiles, TestGoFiles, XTestGoFiles []string
		}
		if err := d.Decode(&listed); err != nil {
			return nil, err
		}
		p := testPackage{path: listed.ImportPath, long: map[string][]string{}}
		for _, name := range slices.Concat(listed.GoFiles, listed.TestGoFiles, listed.XTestGoFiles) {
			path := filepath.Join(listed.Dir, name)
			source, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			if err := p.scanFile(path, source); err != nil {
				return nil, err
			}
		}
		all = append(all, p)
	}
	return all, nil
}

const suitePath = `"` + module + `internal/testutil/suite"`

var testName = regexp.MustCompile(`^(Test|Fuzz)([^a-z]|$)`)

func (p *testPackage) scanFile(path string, source []byte) error {
	if !bytes.Contains(source, []byte(suitePath)) {
		return nil
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	var errs []error
	for _, spec := range file.Imports {
		if spec.Path.Value == suitePath && spec.Name != nil {
			errs = append(errs, fmt.Errorf("%s: import package suite under its own name", path))
		}
	}
	for _, declaration := range file.Decls {
		errs = append(errs, p.scanDeclaration(path, declaration))
	}
	return errors.Join(errs...)
}

func (p *testPackage) scanDeclaration(path string, declaration ast.Decl) error {
	uses := map[string]bool{}
	ast.Inspect(declaration, func(n ast.Node) bool {
		if s, ok := n.(*ast.SelectorExpr); ok {
			if pkg, ok := s.X.(*ast.Ident); ok && pkg.Name == "suite" {
				uses[s.Sel.Name] = true
			}
		}
		return true
	})
	long := uses["Long"] || uses["Size"]
	if !long && !uses["Flaky"] {
		return nil
	}
	f, _ := declaration.(*ast.FuncDecl)
	if f == nil || f.Recv != nil || !testName.MatchString(f.Name.Name) || f.Name.Name == "TestMain" {
		return fmt.Errorf("%s: call suite.Long, Size and Flaky in a top-level test, "+
			"not in a helper: CI would not find the test", path)
	}
	if uses["Flaky"] {
		p.flaky = append(p.flaky, f.Name.Name)
	}
	stage := deterministic
	if uses[realTime] {
		stage = realTime
	}
	if long {
		p.long[stage] = append(p.long[stage], f.Name.Name)
	}
	return nil
}
