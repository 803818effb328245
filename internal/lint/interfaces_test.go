package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
	"testing"
)

// allowedAssertions are the assertions to an interface, by package, that select no fallback.
var allowedAssertions = map[string][]string{
	"node":           {"core.Applier"}, // selects the tasks that each turn visits
	"node/api/serve": {"job"},          // comes from a pool
	"node/request":   {"interface{GetHeader() *pb.ResponseHeader}"},
	"node/api/token": { // the keys of package crypto
		"interface{Public() crypto.PublicKey}", "interface{Equal(crypto.PublicKey) bool}",
	},
}

// With an optional method, seeds may take another path than production. A wrapper also hides it.
func TestInterfaces_TheCoreHasNoOptionalMethods(t *testing.T) {
	ours := map[string]bool{} // by directory and name
	forEachFile(t, func(_, name string, file *ast.File, _ *token.FileSet) {
		ast.Inspect(file, func(n ast.Node) bool {
			if spec, ok := n.(*ast.TypeSpec); ok && isInterfaceLiteral(spec.Type) {
				ours[path.Dir(name)+"."+spec.Name.Name] = true
			}
			return true
		})
	})
	forEachFile(t, func(area, name string, file *ast.File, fset *token.FileSet) {
		if !slices.Contains(deterministic, area) || strings.HasPrefix(name, "node/inspectpb/") {
			return
		}
		dir := path.Dir(name)
		for _, asserted := range assertedTypes(file) {
			text := types.ExprString(asserted)
			isOurs := isInterfaceLiteral(asserted) || ours[qualify(asserted, dir, file)]
			if isOurs && !slices.Contains(allowedAssertions[dir], text) {
				t.Errorf("%s: no type assertion to %s in %s: make its methods required",
					fset.Position(asserted.Pos()), text, area)
			}
		}
	})
}

func isInterfaceLiteral(e ast.Expr) bool {
	_, ok := e.(*ast.InterfaceType)
	return ok
}

// assertedTypes returns the types in a file's type assertions and type switches.
func assertedTypes(file *ast.File) (all []ast.Expr) {
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.TypeAssertExpr:
			if n.Type != nil {
				all = append(all, n.Type)
			}
		case *ast.TypeSwitchStmt:
			for _, clause := range n.Body.List {
				all = append(all, clause.(*ast.CaseClause).List...)
			}
		}
		return true
	})
	return all
}

// qualify returns the directory and name of a named type that a file in dir mentions.
func qualify(e ast.Expr, dir string, file *ast.File) string {
	text, _, _ := strings.Cut(types.ExprString(e), "[")
	pkg, name, imported := strings.Cut(text, ".")
	if !imported {
		return dir + "." + text
	}
	for _, spec := range file.Imports {
		target := strings.TrimPrefix(strings.Trim(spec.Path.Value, `"`), module)
		if spec.Name == nil && path.Base(target) == pkg ||
			spec.Name != nil && spec.Name.Name == pkg {
			return target + "." + name
		}
	}
	return ""
}
