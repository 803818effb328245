package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// public lists the packages for users, as promise 1 of docs/upgrading.md does.
var public = []string{"embed", "netio/config", "sim/detcdtest"}

// A type that a public package exposes could no longer change.
func TestPublicPackages_ExposeNoOtherPackage(t *testing.T) {
	sources := files(t, ".go")
	for _, dir := range public {
		api := &surface{t: t, declarations: map[string][]declaration{}}
		for _, name := range sources {
			if path.Dir(filepath.ToSlash(name)) == dir && !strings.HasSuffix(name, "_test.go") {
				api.add(name)
			}
		}
		if len(api.declarations) == 0 {
			t.Errorf("%s declares nothing: has it moved?", dir)
		}
		for name := range api.declarations {
			if token.IsExported(name) {
				api.check(name)
			}
		}
	}
}

// surface holds a package's declarations that are not checked yet. An exported method is listed
// under its receiver.
type surface struct {
	t            *testing.T
	declarations map[string][]declaration
}

type declaration struct {
	// shown is a type, a signature, or the value from which a type is inferred.
	shown ast.Node
	// private has the file's imports of our packages that are not public, by name.
	private map[string]bool
}

func (s *surface) add(filename string) {
	file, err := parser.ParseFile(positions, filename, nil, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	private := map[string]bool{}
	for _, spec := range file.Imports {
		target, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module)
		name := path.Base(target)
		if spec.Name != nil {
			name = spec.Name.Name
		}
		private[name] = ours && !slices.Contains(public, target)
	}
	declare := func(name string, shown ast.Node) {
		s.declarations[name] = append(s.declarations[name], declaration{shown, private})
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Recv == nil {
				declare(n.Name.Name, n.Type)
			} else if n.Name.IsExported() {
				declare(firstName(n.Recv.List[0].Type), n.Type)
			}
		case *ast.TypeSpec:
			declare(n.Name.Name, n.Type)
		case *ast.ValueSpec:
			for i, name := range n.Names {
				if n.Type != nil {
					declare(name.Name, n.Type)
				} else if len(n.Values) > 0 {
					declare(name.Name, n.Values[min(i, len(n.Values)-1)])
				}
			}
		default:
			return true
		}
		return false
	})
}

// firstName returns T for a receiver such as *T[K].
func firstName(receiver ast.Expr) string {
	for n := range ast.Preorder(receiver) {
		if name, ok := n.(*ast.Ident); ok {
			return name.Name
		}
	}
	return ""
}

// check checks a declaration, and those of the package that it exposes.
func (s *surface) check(name string) {
	declarations := s.declarations[name]
	delete(s.declarations, name)
	for _, d := range declarations {
		var visit func(ast.Node) bool
		visit = func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.StructType:
				visitExported(n.Fields, visit)
			case *ast.InterfaceType:
				visitExported(n.Methods, visit)
			case *ast.Field: // a parameter, whose name refers to nothing
				ast.Inspect(n.Type, visit)
			case *ast.SelectorExpr:
				if d.private[firstName(n.X)] {
					s.t.Errorf("%s: %s exposes %s.%s to users: declare a type of its own",
						positions.Position(n.Pos()), name, firstName(n.X), n.Sel)
				}
			case *ast.Ident:
				s.check(n.Name)
			default:
				return true
			}
			return false
		}
		ast.Inspect(d.shown, visit)
	}
}

// visitExported visits the types of the exported and the embedded fields.
func visitExported(fields *ast.FieldList, visit func(ast.Node) bool) {
	for _, f := range fields.List {
		if len(f.Names) == 0 || slices.ContainsFunc(f.Names, (*ast.Ident).IsExported) {
			ast.Inspect(f.Type, visit)
		}
	}
}
