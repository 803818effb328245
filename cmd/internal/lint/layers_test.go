package lint

import (
	"go/ast"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// layers says which sibling packages each package under PARENT/internal may import. None imports
// its parent.
var layers = map[string]map[string]string{
	"node": {
		"core":       "",
		"wire":       "",
		"recovery":   "",
		"identity":   "",
		"model":      "",
		"lineage":    "identity",
		"diskspace":  "",
		"state":      "core",
		"window":     "core",
		"raftlog":    "core identity lineage",
		"request":    "core wire state window raftlog",
		"health":     "core wire",
		"peer":       "core wire raftlog",
		"storage":    "core wire state raftlog diskspace",
		"integrity":  "core wire state raftlog storage",
		"membership": "core wire window raftlog identity lineage",
		"lease":      "core wire window",
		"quota":      "core raftlog diskspace",
		"shipper":    "core state raftlog",
		"shadow":     "core state",
	},
	"statemachine": {
		"codec":   "",
		"table":   "codec",
		"entry":   "codec",
		"mvcc":    "",
		"inspect": "mvcc",
	},
}

func TestArrows_LayersImportOnlyLowerOnes(t *testing.T) {
	seen := map[string]bool{}
	forEachFile(t, func(room, path string, file *ast.File, fset *token.FileSet) {
		dir := filepath.ToSlash(filepath.Dir(path))
		layer, internal := strings.CutPrefix(dir, room+"/internal/")
		if !internal || layers[room] == nil {
			return
		}
		allowed, known := layers[room][layer]
		if !known && !seen[dir] {
			t.Errorf("%s is a new layer: add it to the table in this test", dir)
		}
		seen[dir] = true
		for _, spec := range file.Imports {
			name, _ := strconv.Unquote(spec.Path.Value)
			target, sibling := strings.CutPrefix(name, module+room+"/internal/")
			if name == module+room || sibling && !slices.Contains(strings.Fields(allowed), target) {
				t.Errorf("%s: %s must not import %s: declare a hook, and let package %s wire it",
					fset.Position(spec.Pos()), dir, name, room)
			}
		}
	})
	for room, family := range layers {
		for layer := range family {
			if !seen[room+"/internal/"+layer] {
				t.Errorf("%s/internal/%s has no files: has it moved?", room, layer)
			}
		}
	}
}

// walWriters are the names of package wal through which a WAL or its watermark can be written.
var walWriters = []string{"Log", "Batch", "Open", "OpenReach", "Read", "ReachFile"}

// Durability rests on raftlog. No other part of a running member may hold the WAL, and raftlog
// exports no state that another package could assign.
func TestArrows_OnlyRaftlogWritesTheWAL(t *testing.T) {
	const raftlog = "node/internal/raftlog"
	forEachFile(t, func(_, path string, file *ast.File, fset *token.FileSet) {
		dir := filepath.ToSlash(filepath.Dir(path))
		if dir != "node" && !strings.HasPrefix(dir, "node/internal/") {
			return
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				pkg, _ := n.X.(*ast.Ident)
				writes := pkg != nil && pkg.Name == "wal" && slices.Contains(walWriters, n.Sel.Name)
				if writes && dir != raftlog {
					t.Errorf("%s: wal.%s is for %s only: add a method to its Log",
						fset.Position(n.Pos()), n.Sel.Name, raftlog)
				}
			case *ast.TypeSpec:
				argument := n.Name.Name == "Ports" || n.Name.Name == "Hooks"
				if dir == raftlog && !argument && exportsField(n) {
					t.Errorf("%s: %s exports a field: add a method", fset.Position(n.Pos()), n.Name)
				}
			}
			return true
		})
	})
}

func exportsField(spec *ast.TypeSpec) bool {
	s, isStruct := spec.Type.(*ast.StructType)
	if !isStruct || !spec.Name.IsExported() {
		return false
	}
	return slices.ContainsFunc(s.Fields.List, func(f *ast.Field) bool {
		return len(f.Names) == 0 || slices.ContainsFunc(f.Names, (*ast.Ident).IsExported)
	})
}
