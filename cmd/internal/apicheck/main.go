// Command apicheck compares the make targets, and the exported Go names that are meant for users,
// with the recorded list api.txt. So each change needs a deliberate step, and shows in a diff.
//
// Run it in the module's root, as `go test . -run TestAPI [-record-api]` does.
package main

import (
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

const module = "github.com/detcd/detcd/"

func main() {
	record := flag.Bool("record", false, "record new exported names and make targets")
	flag.Parse()
	if err := run(*record); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// forUsers matches the facts of api.txt: make targets, the packages that are meant for users, and
// the names that those need from others.
var forUsers = regexp.MustCompile(`^(make:|(embed|sim/detcdtest|node/inspectpb|netio/config)\.|` +
	`(netio/(discovery|server|tls|tracing)\.Config|node\.(History|Retained|ErrReopen))\b)`)

func run(record bool) error {
	const path = "cmd/internal/apicheck/api.txt"
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	recorded := strings.Split(strings.TrimSpace(string(text)), "\n")
	today, err := describeModule()
	if err != nil {
		return err
	}
	if err := today.checkCompatible(recorded); err != nil {
		return err
	}
	added := slices.DeleteFunc(today.unrecorded(recorded), func(fact string) bool {
		return !forUsers.MatchString(fact)
	})
	if record {
		all := slices.Sorted(slices.Values(append(recorded, added...)))
		return os.WriteFile(path, []byte(strings.Join(all, "\n")+"\n"), 0o644)
	}
	if len(added) > 0 {
		return fmt.Errorf("%d new exported names:\n%s\nEach must work in every later release. "+
			"Unexport it, move it under internal/, or record it: go test . -run TestAPI -record-api",
			len(added), strings.Join(added, "\n"))
	}
	return nil
}

func (a *api) checkCompatible(recorded []string) error {
	var errs []error
	for _, fact := range a.broken(recorded) {
		name, _, _ := strings.Cut(fact, " ")
		now := a.list(name + " ")
		errs = append(errs, fmt.Errorf("incompatible change\nwas: %s\nnow: %q", fact, now))
	}
	if errs == nil {
		return nil
	}
	return fmt.Errorf("%w\nKeep it working. If users gain from the break, delete its line "+
		"from api.txt, and give the upgrade step in CHANGELOG.md",
		errors.Join(errs...))
}

// describeModule type-checks the module without function bodies, which needs no compiling. It
// ignores type errors, as imports are unused then; go vet reports the real ones.
func describeModule() (*api, error) {
	found, err := packages.Load(&packages.Config{
		Mode: packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedTypes |
			packages.NeedSyntax | packages.NeedTypesSizes,
		Env:       append(os.Environ(), "GOOS=linux", "GOARCH=amd64", "CGO_ENABLED=0"),
		ParseFile: parseDeclarations,
	}, "./...")
	if err != nil {
		return nil, err
	}
	var pkgs []*types.Package
	for _, p := range found {
		pkgs = append(pkgs, p.Types)
	}
	today := describeAPI(pkgs)
	return today, today.addMakeTargets("Makefile")
}

func parseDeclarations(set *token.FileSet, name string, text []byte) (*ast.File, error) {
	file, err := parser.ParseFile(set, name, text, parser.SkipObjectResolution)
	if err != nil {
		return file, err
	}
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok {
			f.Body = nil
		}
	}
	return file, nil
}

// makeRule matches a target or an included file. Targets that begin with _ are private.
var makeRule = regexp.MustCompile(`(?m)^(?:([a-z][a-z0-9-]*):(?:[^=]|$)|include (\S+))`)

func (a *api) addMakeTargets(makefile string) error {
	text, err := os.ReadFile(makefile)
	if err != nil {
		return err
	}
	for _, m := range makeRule.FindAllStringSubmatch(string(text), -1) {
		if m[1] != "" {
			a.facts["make:"+m[1]+" target"] = true
		} else if err := a.addMakeTargets(m[2]); err != nil {
			return err
		}
	}
	return nil
}
