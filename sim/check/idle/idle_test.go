package idle

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/node/api/serve"
)

// A renamed field would silently drop out of the check.
func TestFields_Exist(t *testing.T) {
	missing := slices.Clone(Fields)
	err := filepath.WalkDir("../../../node", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		declared := declaredFields(file)
		missing = slices.DeleteFunc(missing, func(f string) bool { return slices.Contains(declared, f) })
		return nil
	})
	if err != nil || len(missing) > 0 {
		t.Errorf("fields.txt lists fields that do not exist: %v %v", missing, err)
	}
}

func declaredFields(file *ast.File) (names []string) {
	for n := range ast.Preorder(file) {
		spec, _ := n.(*ast.TypeSpec)
		if spec == nil {
			continue
		}
		if s, ok := spec.Type.(*ast.StructType); ok {
			for _, field := range s.Fields.List {
				for _, name := range field.Names {
					names = append(names, file.Name.Name+"."+spec.Name.Name+"."+name.Name)
				}
			}
		}
	}
	return names
}

func TestBusy_FindsListedFieldsBehindContainers(t *testing.T) {
	counts := new(serve.WatchCounts)
	root := map[int][]any{1: {counts}}
	counts.Streams.Add(1) // not listed
	if busy := Busy(root); len(busy) > 0 {
		t.Errorf("idle, but got %v", busy)
	}
	counts.Behind.Add(1)
	if busy := Busy(root); !slices.Equal(busy, []string{"serve.WatchCounts.Behind"}) {
		t.Errorf("got %v", busy)
	}
}
