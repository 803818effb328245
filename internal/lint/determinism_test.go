package lint

import (
	"go/ast"
	"go/token"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// deterministic areas are a function of what they are called with.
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
	"sync":          "a member is called by one caller at a time; publish to readers with internal/interleave/atomic",
	"context":       "pass a callback; only netio knows contexts",
	"log":           "log through port.Logger",
	"log/slog":      "log through port.Logger",
	"runtime":       "keep to the ports",
	"runtime/debug": "keep to the ports",
	"weak":          "keep a bounded cache: what the garbage collector has done differs from run to run",

	module + "internal/interleave/sync": "a member is called by one caller at a time; publish to readers with internal/interleave/atomic",
}

// clocks are the functions of package time that look at the system's clock or wait for it.
var clocks = []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTimer",
	"NewTicker"}

func TestDeterminism_TheCoreUsesOnlyItsPorts(t *testing.T) {
	forEachFile(t, func(area, path string, file *ast.File, fset *token.FileSet) {
		if !slices.Contains(deterministic, area) ||
			strings.HasPrefix(path, "node/inspectpb/") { // protoc's, as etcd's messages are
			return
		}
		for _, spec := range file.Imports {
			name, _ := strconv.Unquote(spec.Path.Value)
			if advice, banned := instead[name]; banned {
				t.Errorf("%s: no %s in %s: %s", fset.Position(spec.Pos()), name, area, advice)
			}
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				t.Errorf("%s: no goroutine in %s: give blocking work to a port.Lane",
					fset.Position(n.Pos()), area)
			case *ast.SelectStmt, *ast.ChanType, *ast.SendStmt:
				t.Errorf("%s: no channel in %s: take a callback", fset.Position(n.Pos()), area)
			case *ast.SelectorExpr:
				if pkg, ok := n.X.(*ast.Ident); ok && pkg.Name == "time" && pkg.Obj == nil &&
					slices.Contains(clocks, n.Sel.Name) {
					t.Errorf("%s: no time.%s in %s: ask port.Clock once a turn and pass the time on", fset.Position(n.Pos()), n.Sel.Name, area)
				}
			}
			return true
		})
	})
}
