package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// systems are where the binaries must build, and where the packages that need no system of their own must.
var systems = map[string][]string{
	"linux/amd64":   {"./..."},
	"linux/arm64":   {"./..."},
	"darwin/arm64":  {"./..."},
	"windows/amd64": {"./..."},
	"wasip1/wasm":   {"./node/...", "./statemachine/...", "./sim/...", "./linearizability/..."},
	"js/wasm":       {"./node/...", "./statemachine/...", "./sim/...", "./linearizability/...", "./cmd/detcdctl/request", "./cmd/detcdctl/show", "./cmd/detcd-playground/..."},
}

// TestSystems_AllHaveWhatTheCodeNeeds checks the types of all code, dependencies included, as a compiler for each system does. It writes no machine
// code, which would take minutes: `make cross` does.
func TestSystems_AllHaveWhatTheCodeNeeds(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	suite.DependOnSources(t)
	said, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	goroot := filepath.Join(strings.TrimSpace(string(said)), "src") + string(filepath.Separator)
	for system, patterns := range systems {
		if system == runtime.GOOS+"/"+runtime.GOARCH && os.Getenv("CGO_ENABLED") == "0" {
			continue // go test has compiled exactly this
		}
		t.Run(system, func(t *testing.T) {
			os, arch, _ := strings.Cut(system, "/")
			found, err := packages.Load(typesOf(os, arch, goroot), patterns...)
			if err != nil {
				t.Fatal(err)
			}
			if len(found) == 0 {
				t.Error("no packages")
			}
			packages.Visit(found, nil, func(p *packages.Package) {
				if len(p.GoFiles) > 0 && strings.HasPrefix(p.GoFiles[0], goroot) {
					return // see withoutBodies
				}
				for _, err := range p.Errors {
					t.Error(err)
				}
			})
		})
	}
}

func typesOf(system, arch, goroot string) *packages.Config {
	return &packages.Config{
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax | packages.NeedTypesSizes,
		Env:  append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0"),
		ParseFile: func(set *token.FileSet, name string, text []byte) (*ast.File, error) {
			file, err := parser.ParseFile(set, name, text, parser.AllErrors|parser.SkipObjectResolution)
			if file != nil && strings.HasPrefix(name, goroot) {
				withoutBodies(file)
			}
			return file, err
		},
	}
}

// withoutBodies takes away what functions do. This is for Go's own packages: that they compile on each
// system is not ours to check, and would take a quarter of the time.
func withoutBodies(file *ast.File) {
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok {
			f.Body = nil
		}
	}
}
