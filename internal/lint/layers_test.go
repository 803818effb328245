package lint

import (
	"go/ast"
	"go/token"
	"path"
	"slices"
	"strings"
	"testing"
)

// layers orders the packages of an area, lowest first. A package may import those of earlier lines,
// but none of its own line. "." is the area's own package.
var layers = map[string]string{
	"statemachine": `
		auth codec format keytree pbfield
		store table
		logentry mvcc
		inspect
		.`,
	// The member knows nothing of callers, tokens, and the tools that read its disk. Its background
	// tasks reach each other only through hooks, which package node wires.
	"node": `
		inspectpb port
		space watch wire/frame wire/links backup/archive backup/etcddb
		storage/wal storage/entrytimes
		core identity storage/snapshot storage/transfer storage/values
		recovery state retryqueue wire storage/raftlog identity/model
		storage
		backup health integrity lease membership peer quota request shadow
		.
		api/call api/http2 offline storage/datadir
		api/serve api/token boot
		api/frontend`,
	"sim": `
		world/prng
		world playground/recording scenario/stocketcd
		workload client/rpcclient
		setup
		plan report/counts
		report/story check/skips check/idle fault/effect
		cluster
		check
		fault/damage client/apihost
		client
		client/rawhttp2
		actor
		fault
		check/liveness
		scenario/recoveries scenario/rehearsal
		scenario
		scenario/migration
		report/explain
		report/timeline
		playground
		live
		.
		shrink`,
}

func TestImports_LayersImportOnlyLowerOnes(t *testing.T) {
	level := map[string]int{}
	for area, order := range layers {
		for i, line := range strings.Split(order, "\n") {
			for _, name := range strings.Fields(line) {
				level[path.Join(area, name)] = i
			}
		}
	}
	seen := map[string]bool{}
	forEachFile(t, func(area, name string, file *ast.File, fset *token.FileSet) {
		if layers[area] == "" {
			return
		}
		dir := path.Dir(name)
		if level[dir] == 0 && !seen[dir] {
			t.Errorf("%s is a new package: add it to the table in this test", dir)
		}
		seen[dir] = true
		for _, spec := range file.Imports {
			target := strings.TrimPrefix(strings.Trim(spec.Path.Value, `"`), module)
			if areaOf(target) == area && level[target] >= level[dir] {
				t.Errorf("%s: %s must not import %s: declare a hook, and let a higher layer set it",
					fset.Position(spec.Pos()), dir, target)
			}
		}
	})
	for dir := range level {
		if !seen[dir] {
			t.Errorf("%s has no files: has it moved?", dir)
		}
	}
}

// walWriters are the names of package wal through which a WAL or its watermark can be written.
var walWriters = []string{"Log", "Batch", "Open", "OpenWatermark", "Read", "WatermarkFile"}

// Durability rests on raftlog. No other part of a running member may hold the WAL, and raftlog
// exports no state that another package could assign.
func TestImports_OnlyRaftlogWritesTheWAL(t *testing.T) {
	const raftlog = "node/storage/raftlog"
	forEachFile(t, func(area, name string, file *ast.File, fset *token.FileSet) {
		dir := path.Dir(name)
		if area != "node" || dir == "node/boot" || dir == "node/offline" { // no member runs there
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
