package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
)

// fixImports adapts the imports of text, an edited version of f. It blanks those that the edits
// left unused, and adds those that they need. Line numbers do not change.
//
// Only packages that the module imports somewhere can be added. goimports would find more, but it
// scans the module cache, which takes seconds for each mutant.
func (s *source) fixImports(f *sourceFile, text string) (string, error) {
	before, err := qualifiers(f.path, f.text)
	if err != nil {
		return "", err
	}
	after, err := qualifiers(f.path, text)
	if err != nil {
		return "", err
	}
	// Imports precede all declarations, so their offsets are the same in f and in text.
	var fixes []replacement
	for _, spec := range f.syntax.Imports {
		if name := importName(spec); before[name] && !after[name] {
			fixes = append(fixes, replacement{span: f.span(spec), text: "_ " + spec.Path.Value})
		}
	}
	clauseEnd := f.offset(f.syntax.Name.End())
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if before[name] || s.declares(f.dir(), name) {
			continue
		}
		if quoted := s.importPath(f.dir(), name); quoted != "" {
			fixes = append(fixes, replacement{
				span: span{clauseEnd, clauseEnd},
				text: fmt.Sprintf("; import %s %s", name, quoted),
			})
		}
	}
	edited := &sourceFile{path: f.path, text: text}
	return edited.splice(span{0, len(text)}, fixes)
}

// qualifiers returns each name x that a file uses as in x.y, but does not declare.
func qualifiers(name, text string) (map[string]bool, error) {
	file, err := parser.ParseFile(token.NewFileSet(), name, text, 0)
	if err != nil {
		return nil, err
	}
	names := make(map[string]bool)
	for n := range ast.Preorder(file) {
		if selector, ok := n.(*ast.SelectorExpr); ok {
			if x, ok := selector.X.(*ast.Ident); ok && x.Obj == nil {
				names[x.Name] = true
			}
		}
	}
	return names, nil
}

// declares reports whether the package in dir has a top-level declaration of that name.
func (s *source) declares(dir, name string) bool {
	return slices.ContainsFunc(s.decls[name], func(d *declaration) bool {
		return d.file.dir() == dir
	})
}

// importPath returns the quoted path that the package in dir imports under a name, or else the
// one that the module imports most often under it. It returns "" if there is none.
func (s *source) importPath(dir, name string) string {
	uses := make(map[string]int)
	best := ""
	for _, f := range s.files {
		for _, spec := range f.syntax.Imports {
			if importName(spec) != name {
				continue
			}
			quoted := spec.Path.Value
			if f.dir() == dir {
				return quoted
			}
			uses[quoted]++
			if uses[quoted] > uses[best] {
				best = quoted
			}
		}
	}
	return best
}

var majorVersion = regexp.MustCompile(`[/.]v\d+$`)

// importName returns the name that an import declares, assuming a conventional package name.
func importName(spec *ast.ImportSpec) string {
	if spec.Name != nil {
		return spec.Name.Name
	}
	importPath, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
	return path.Base(majorVersion.ReplaceAllString(importPath, ""))
}
