package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/detcd/detcd/mark/suite"
)

const module = "github.com/detcd/detcd/"

// rooms says which rooms the code of a room may import, itself aside. Tests are free: they may look at anything.
var rooms = map[string][]string{
	"cmd":             {"netio", "sim", "node", "statemachine", "linearizability", "decode", "mark"},
	"embed":           {"netio"},
	"netio":           {"node", "statemachine", "interleave", "decode", "mark"},
	"sim":             {"node", "statemachine", "linearizability", "mark"},
	"node":            {"statemachine", "interleave", "mark"},
	"statemachine":    {"interleave", "mark"},
	"mark":            {},
	"decode":          {},
	"linearizability": {},
	"interleave":      {},
}

// deterministic rooms are a function of what they are called with.
var deterministic = []string{"node", "statemachine"}

// instead says what deterministic code does where other code would import a package.
var instead = map[string]string{
	"net":           "send messages through port.Network",
	"net/http":      "send messages through port.Network",
	"os":            "keep files through port.Disk",
	"io/ioutil":     "keep files through port.Disk",
	"syscall":       "keep files through port.Disk",
	"math/rand":     "take a seeded source as a parameter",
	"math/rand/v2":  "take a seeded source as a parameter",
	"crypto/rand":   "take a seeded source as a parameter",
	"hash/maphash":  "use a hash without a seed of the process's own, such as xxhash",
	"sync":          "a member is called by one caller at a time; publish to readers with interleave/atomic",
	"context":       "pass a callback; the door that waits knows about contexts",
	"log":           "log through port.Logger",
	"log/slog":      "log through port.Logger",
	"runtime":       "keep to the ports",
	"runtime/debug": "keep to the ports",
	"weak":          "keep a bounded cache: what the garbage collector has done differs from run to run",

	module + "interleave/sync": "a member is called by one caller at a time; publish to readers with interleave/atomic",
}

// clocks are the functions of package time that look at the system's clock or wait for it.
var clocks = []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker"}

func TestArrows_ImportsPointDown(t *testing.T) {
	forEachFile(t, func(room, path string, file *ast.File, fset *token.FileSet) {
		allowed, known := rooms[room]
		if !known {
			return
		}
		for _, spec := range file.Imports {
			name, _ := strconv.Unquote(spec.Path.Value)
			target, ours := strings.CutPrefix(name, module)
			if !ours || room == "linearizability" && target == "node/inspectpb" { // messages of the API, as etcd's are
				continue
			}
			target, _, _ = strings.Cut(target, "/")
			if target != room && !slices.Contains(allowed, target) {
				t.Errorf("%s: %s must not import %s: imports point down only (cmd → netio | sim → node → statemachine → mark); "+
					"declare what you need as a port in node/port and let the room above implement it", fset.Position(spec.Pos()), room, target)
			}
		}
	})
}

// parts says which packages of their family the parts of the door and of the server may import. Each
// has one subject. The package at the top joins them, and none of them imports it.
var parts = map[string]map[string][]string{
	"netio/door": {
		"netio/door/listen":    {},
		"netio/door/rpcserver": {"netio/door/listen"},
		"netio/door/services": {"netio/door/listen", "netio/door/rpcserver",
			"netio/door/internal/delivery"},
		"netio/door/web": {"netio/door/listen", "netio/door/web/inspectgw",
			"netio/door/internal/delivery"},
		"netio/door/internal/delivery": {},
	},
	"netio/server": {
		"netio/server/secrets":         {},
		"netio/server/capacity":        {},
		"netio/server/metrics":         {"netio/server/capacity"},
		"netio/server/internal/events": {},
		"netio/server/recorder":        {"netio/server/capacity", "netio/server/metrics"},
		"netio/atrest":                 {"netio/server/capacity"}, // it starts no member
	},
}

func TestArrows_PartsAreApart(t *testing.T) {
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
				if known && (part || strings.HasPrefix(target, top)) && !slices.Contains(allowed, target) {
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

// simulator has the packages of the simulator, lowest first. Each may import those before it.
var simulator = strings.Fields(`sim/prng sim/world sim/workload sim/rpcclient sim/film sim/stock
	sim/setup sim/plan sim/counts sim/story sim/internal/verdict sim/internal/idle
	sim/internal/effect sim/cluster
	sim/check sim/internal/damage sim/client sim/internal/exchange
	sim/actor sim/fault sim/internal/liveness sim/internal/rehearsal
	sim/scenario sim/shadow sim/explain sim/internal/timeline sim/stage sim/internal/live sim
	sim/shrink sim/internal/fingerprints sim/internal/coverage`)

func TestArrows_TheSimulatorHasAnOrder(t *testing.T) {
	files := map[string]int{}
	forEachFile(t, func(room, path string, file *ast.File, fset *token.FileSet) {
		if room != "sim" {
			return
		}
		from := filepath.ToSlash(filepath.Dir(path))
		files[from]++
		for _, spec := range file.Imports {
			name, _ := strconv.Unquote(spec.Path.Value)
			target := strings.TrimPrefix(name, module)
			if slices.Index(simulator, target) > slices.Index(simulator, from) {
				t.Errorf("%s: %s must not import %s: add a hook, or give a new package its place in the list",
					fset.Position(spec.Pos()), from, target)
			}
		}
	})
	if len(files) != len(simulator) {
		t.Errorf("the simulator has the packages %v: bring the list up to date", files)
	}
}

// offNet are the packages that also run where there is no network, as in a browser. systems_test.go builds them for js.
var offNet = []string{"cmd/detcdctl/request", "cmd/detcdctl/show", "cmd/detcd-playground/play", "cmd/detcd-playground/console", "cmd/detcd-playground/shell"}

func TestArrows_WhatABrowserRunsHasNoNetwork(t *testing.T) {
	banned := []string{"net", "net/http", "os", "os/exec", "os/signal", "syscall", "google.golang.org/grpc", "go.etcd.io/etcd/client/v3"}
	seen := map[string]bool{}
	forEachFile(t, func(_, path string, file *ast.File, fset *token.FileSet) {
		from := filepath.ToSlash(filepath.Dir(path))
		if !slices.Contains(offNet, from) {
			return
		}
		seen[from] = true
		for _, spec := range file.Imports {
			if name, _ := strconv.Unquote(spec.Path.Value); slices.Contains(banned, name) || strings.HasPrefix(name, module+"netio") {
				t.Errorf("%s: %s must not import %s: take and return messages of the API, and let cmd/detcdctl send them", fset.Position(spec.Pos()), from, name)
			}
		}
	})
	if len(seen) != len(offNet) {
		t.Errorf("only %v were looked at: have the others moved?", seen)
	}
}

// aboveMember are the packages in the member's room that stand above the member, each with those of
// them that it may import. The member, and all that it is made of, import none: it takes requests, and
// knows nothing of callers, tokens, the gate, and tools that read its disk.
var aboveMember = map[string][]string{
	"node/call":            {},
	"node/serve":           {"node/call"},
	"node/frontend":        {"node/call", "node/serve", "node/frontend/encode"},
	"node/frontend/encode": {"node/call"},
	"node/token":           {"node/call"},
	"node/offline":         {},
	"node/datadir":         {},
	"node/boot":            {"node/call", "node/datadir", "node/offline"},
}

func TestArrows_TheMemberKnowsNothingAboveIt(t *testing.T) {
	seen := map[string]bool{}
	forEachFile(t, func(room, path string, file *ast.File, fset *token.FileSet) {
		if room != "node" {
			return
		}
		from := filepath.ToSlash(filepath.Dir(path))
		seen[from] = true
		for _, spec := range file.Imports {
			name, _ := strconv.Unquote(spec.Path.Value)
			target := strings.TrimPrefix(name, module)
			if _, above := aboveMember[target]; above && !slices.Contains(aboveMember[from], target) {
				t.Errorf("%s: %s must not import %s: take what is needed from there as an argument, a field of the Config or a port",
					fset.Position(spec.Pos()), from, target)
			}
		}
	})
	for from := range aboveMember {
		if !seen[from] {
			t.Errorf("%s was not looked at: has it moved?", from)
		}
	}
}

// Where a value lies is known to statemachine/store. Only the state machine asks it, and nobody
// reaches past its methods.
func TestArrows_OnePackageKnowsWhereValuesLie(t *testing.T) {
	forEachFile(t, func(_, path string, file *ast.File, fset *token.FileSet) {
		from := filepath.ToSlash(filepath.Dir(path))
		inMachine := from == "statemachine" || strings.HasPrefix(from, "statemachine/internal/")
		for _, spec := range file.Imports {
			switch name, _ := strconv.Unquote(spec.Path.Value); {
			case name == module+"statemachine/store" && !inMachine:
				t.Errorf("%s: %s must not import the store: call a Machine or a View", fset.Position(spec.Pos()), from)
			case name == "unsafe" && inMachine:
				t.Errorf("%s: no unsafe here: add a method to statemachine/store", fset.Position(spec.Pos()))
			}
		}
	})
}

// Who is let in must not depend on the door.
func TestArrows_OneRoomSaysWhoseCertificatesAreAccepted(t *testing.T) {
	forEachFile(t, func(_, path string, file *ast.File, fset *token.FileSet) {
		from := filepath.ToSlash(filepath.Dir(path))
		letsNobodyIn := from == "netio/bucket" || from == "cmd/internal/migrate" ||
			strings.HasPrefix(from, "cmd/detcd-torture/") ||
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
func TestArrows_OnlyTheOfflineToolReadsEtcdsLog(t *testing.T) {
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

func TestArrows_DeterministicRoomsKeepToTheirPorts(t *testing.T) {
	forEachFile(t, func(room, path string, file *ast.File, fset *token.FileSet) {
		if !slices.Contains(deterministic, room) || strings.HasPrefix(path, "node/inspectpb/") { // protoc's, as etcd's messages are
			return
		}
		for _, spec := range file.Imports {
			name, _ := strconv.Unquote(spec.Path.Value)
			if advice, banned := instead[name]; banned {
				t.Errorf("%s: no %s in %s: %s", fset.Position(spec.Pos()), name, room, advice)
			}
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				t.Errorf("%s: no goroutine in %s: give blocking work to a port.Lane", fset.Position(n.Pos()), room)
			case *ast.SelectStmt, *ast.ChanType, *ast.SendStmt:
				t.Errorf("%s: no channel in %s: take a callback", fset.Position(n.Pos()), room)
			case *ast.SelectorExpr:
				if pkg, ok := n.X.(*ast.Ident); ok && pkg.Name == "time" && pkg.Obj == nil && slices.Contains(clocks, n.Sel.Name) {
					t.Errorf("%s: no time.%s in %s: ask port.Clock once a turn and pass the time on", fset.Position(n.Pos()), n.Sel.Name, room)
				}
			}
			return true
		})
	})
}

// Each file is parsed once for all tests.
var (
	parsed    = map[string]*ast.File{}
	positions = token.NewFileSet()
)

// forEachFile visits every Go file of the rooms that is part of a build: tests and test helpers (packages named …test) are left out.
func forEachFile(t *testing.T, visit func(room, path string, file *ast.File, fset *token.FileSet)) {
	t.Helper()
	suite.DependOnSources(t)
	files := 0
	for room := range rooms {
		err := filepath.WalkDir(room, func(path string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if d.IsDir() && (strings.HasSuffix(d.Name(), "test") || d.Name() == "testdata" || d.Name() == "mutants") {
				return fs.SkipDir
			}
			if d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return nil
			}
			if parsed[path] == nil {
				if parsed[path], err = parser.ParseFile(positions, path, nil, 0); err != nil {
					return err
				}
			}
			files++
			visit(room, path, parsed[path], positions)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if files < 50 {
		t.Fatalf("only %d files were looked at: has the house moved?", files)
	}
}
