package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/detcd/detcd/"

// areas lists the other areas that each one may import. Every Go file is in an area: a top-level
// folder, or a folder of internal. Tests may import anything.
var areas = map[string]string{
	"cmd": `netio sim node statemachine linearizability
		internal/build internal/decode internal/e2e internal/redact internal/shellword`,
	"embed":  "netio",
	"deploy": "internal/e2e",
	"netio": `node statemachine
		internal/build internal/decode internal/interleave internal/mark internal/redact`,
	"sim":             "node statemachine linearizability internal/mark",
	"node":            "statemachine internal/interleave internal/mark internal/shellword",
	"statemachine":    "internal/interleave internal/mark",
	"linearizability": "",

	"internal/build":      "",
	"internal/decode":     "",
	"internal/e2e":        "netio internal/shellword internal/testutil",
	"internal/interleave": "",
	"internal/mark":       "",
	"internal/redact":     "",
	"internal/shellword":  "",
	"internal/testutil":   "",
	"internal/tools":      "sim",
}

// areaOf returns the area of a file or package.
func areaOf(path string) string {
	top, rest, _ := strings.Cut(path, "/")
	if second, _, _ := strings.Cut(rest, "/"); top == "internal" {
		return top + "/" + second
	}
	return top
}

func TestImports_PointDown(t *testing.T) {
	forEachFile(t, func(area, path string, file *ast.File, fset *token.FileSet) {
		allowed, known := areas[area]
		if !known {
			t.Errorf("%s is in a new area: add %s to the table in this test", path, area)
		}
		for _, spec := range file.Imports {
			name, _ := strconv.Unquote(spec.Path.Value)
			target, ours := strings.CutPrefix(name, module)
			// These are messages of the API, as etcd's are.
			if !ours || area == "linearizability" && target == "node/inspectpb" {
				continue
			}
			if to := areaOf(target); to != area && !slices.Contains(strings.Fields(allowed), to) {
				t.Errorf("%s: %s must not import %s: declare an interface in node/port, "+
					"and implement it in the area above", fset.Position(spec.Pos()), area, to)
			}
		}
	})
}

// parts says which packages of their family the parts of the API server and of the server may
// import. Each has one subject. The package at the top joins them, and none of them imports it.
var parts = map[string]map[string][]string{
	"netio/apiserver": {
		"netio/apiserver/apijson":    {},
		"netio/apiserver/requestlog": {},
		"netio/apiserver/web": {"netio/apiserver/apijson", "netio/apiserver/requestlog",
			"netio/apiserver/web/inspectgw"},
	},
	"netio/server": {
		"netio/server/secrets":  {},
		"netio/server/capacity": {},
		"netio/server/metrics":  {"netio/server/capacity"},
		"netio/server/events":   {},
		"netio/server/recorder": {"netio/server/capacity", "netio/server/metrics"},
		"netio/disk/offlinedir": {"netio/server/capacity"}, // it starts no member
	},
}

func TestImports_PartsAreApart(t *testing.T) {
	for top, family := range parts {
		seen := map[string]bool{}
		forEachFile(t, func(_, path string, file *ast.File, fset *token.FileSet) {
			from := filepath.ToSlash(filepath.Dir(path))
			allowed, known := family[from]
			seen[from] = true
			for _, spec := range file.Imports {
				name, _ := strconv.Unquote(spec.Path.Value)
				target := strings.TrimPrefix(name, module)
				_, part := family[target]
				if known && (part || strings.HasPrefix(target, top)) &&
					!slices.Contains(allowed, target) {
					t.Errorf("%s: %s must not import %s: say in an interface or a field of its Config what it needs, "+
						"and let %s join the two", fset.Position(spec.Pos()), from, target, top)
				}
			}
		})
		for from := range family {
			if !seen[from] {
				t.Errorf("%s was not looked at: has it moved?", from)
			}
		}
	}
}

// offNet are the packages that also run where there is no network, as in a browser. systems_test.go
// builds them for js.
var offNet = []string{"cmd/detcdctl/request", "cmd/detcdctl/show", "cmd/detcd-playground/play",
	"cmd/detcd-playground/console", "cmd/detcd-playground/shell"}

func TestImports_WhatABrowserRunsHasNoNetwork(t *testing.T) {
	banned := []string{"net", "net/http", "os", "os/exec", "os/signal", "syscall",
		"google.golang.org/grpc", "go.etcd.io/etcd/client/v3"}
	seen := map[string]bool{}
	forEachFile(t, func(_, path string, file *ast.File, fset *token.FileSet) {
		from := filepath.ToSlash(filepath.Dir(path))
		if !slices.Contains(offNet, from) {
			return
		}
		seen[from] = true
		for _, spec := range file.Imports {
			if name, _ := strconv.Unquote(spec.Path.Value); slices.Contains(banned, name) ||
				strings.HasPrefix(name, module+"netio") {
				t.Errorf("%s: %s must not import %s: take and return messages of the API, and let cmd/detcdctl send them", fset.Position(spec.Pos()), from, name)
			}
		}
	})
	if len(seen) != len(offNet) {
		t.Errorf("only %v were looked at: have the others moved?", seen)
	}
}

// Only the state machine changes keys. Others may name the types that its methods take and return.
func TestImports_OnlyTheStateMachineHoldsTheStore(t *testing.T) {
	private := []string{"store.Store", "store.New", "store.Log", "mvcc.Keyspace", "mvcc.New"}
	forEachFile(t, func(area, path string, file *ast.File, fset *token.FileSet) {
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				if area != "statemachine" && slices.Contains(private, types.ExprString(n)) {
					t.Errorf("%s: call a Machine or a View instead", fset.Position(n.Pos()))
				}
			case *ast.ImportSpec:
				lowLevel := strings.HasPrefix(path, "statemachine/store/") ||
					strings.HasPrefix(path, "statemachine/keytree/")
				if n.Path.Value == `"unsafe"` && area == "statemachine" && !lowLevel {
					t.Errorf("%s: no unsafe here: add a method to statemachine/store",
						fset.Position(n.Pos()))
				}
			}
			return true
		})
	})
}

// Which certificates are accepted must not depend on the listener.
func TestImports_OnePackageSaysWhoseCertificatesAreAccepted(t *testing.T) {
	forEachFile(t, func(_, path string, file *ast.File, fset *token.FileSet) {
		from := filepath.ToSlash(filepath.Dir(path))
		letsNobodyIn := from == "netio/bucket" || from == "cmd/internal/migrate" ||
			strings.HasPrefix(from, "cmd/detcd-torture/") || from == "cmd/detcd-bench" ||
			strings.HasPrefix(from, "internal/e2e/") || strings.HasPrefix(from, "deploy/") ||
			filepath.ToSlash(path) == "cmd/detcd-proxy/members.go"
		if from == "netio/tls" || letsNobodyIn {
			return
		}
		for _, spec := range file.Imports {
			if name, _ := strconv.Unquote(spec.Path.Value); name == "crypto/tls" {
				t.Errorf("%s: no crypto/tls here: take the credentials of netio/tls, which hold to the same rules everywhere", fset.Position(spec.Pos()))
			}
		}
	})
}

// etcd's own log comes with metrics that it registers for the whole process.
func TestImports_OnlyTheOfflineToolReadsEtcdsLog(t *testing.T) {
	forEachFile(t, func(_, path string, file *ast.File, fset *token.FileSet) {
		from := filepath.ToSlash(filepath.Dir(path))
		for _, spec := range file.Imports {
			name, _ := strconv.Unquote(spec.Path.Value)
			if name == module+"netio/etcddir" && from != "cmd/detcdutl" && from != "netio/server" || strings.HasPrefix(name, "go.etcd.io/etcd/server/v3/storage/") && from != "netio/etcddir" {
				t.Errorf("%s: %s must not import %s: what is about etcd's data directories is in netio/etcddir, for cmd/detcdutl and netio/server", fset.Position(spec.Pos()), from, name)
			}
		}
	})
}

// Each file is parsed once for all tests.
var (
	parsed    = map[string]*ast.File{}
	positions = token.NewFileSet()
)

// forEachFile visits every Go file that is part of a build. It leaves out tests, and the packages
// that only they import, whose names end in "test".
func forEachFile(t *testing.T, visit func(area, path string, file *ast.File, fset *token.FileSet)) {
	t.Helper()
	visited := 0
	for _, path := range files(t, ".go") {
		path = filepath.ToSlash(path)
		if forTests.MatchString(path) {
			continue
		}
		if parsed[path] == nil {
			file, err := parser.ParseFile(positions, path, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			parsed[path] = file
		}
		visited++
		visit(areaOf(path), path, parsed[path], positions)
	}
	if visited < 50 {
		t.Fatalf("only %d files were found", visited)
	}
}

var forTests = regexp.MustCompile(`^tmp/|test/|/testdata/|^sim/mutants/|_test\.go$`)
