package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// source indexes the declarations of a module. It omits tests, and ignores build constraints.
type source struct {
	root  string // absolute
	files []*sourceFile
	decls map[string][]*declaration // by name, both with and without the package
}

// sourceFile is a parsed Go file.
type sourceFile struct {
	path   string // relative to the root, with slashes
	text   string
	syntax *ast.File
}

func (f *sourceFile) dir() string { return path.Dir(f.path) }

func (f *sourceFile) offset(pos token.Pos) int { return int(pos - f.syntax.FileStart) }

func (f *sourceFile) span(n ast.Node) span { return span{f.offset(n.Pos()), f.offset(n.End())} }

// position formats an offset as file:line.
func (f *sourceFile) position(offset int) string {
	return fmt.Sprintf("%s:%d", f.path, 1+strings.Count(f.text[:offset], "\n"))
}

// declaration is a top-level function, method, type, variable or constant.
type declaration struct {
	span
	file *sourceFile
	fn   *ast.FuncDecl // nil unless it is a function or method with a body
}

// loadSource parses the module at root.
func loadSource(root string) (*source, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	s := &source{root: root, decls: make(map[string][]*declaration)}
	tree := os.DirFS(root)
	err = fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && outsideModule(tree, name):
			return fs.SkipDir
		case entry.IsDir(), path.Ext(name) != ".go", strings.HasSuffix(name, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		return s.add(name, string(text))
	})
	return s, err
}

// outsideModule reports whether a directory holds build output, test data or another module.
func outsideModule(tree fs.FS, dir string) bool {
	base := path.Base(dir)
	if dir == "tmp" || base == "testdata" || base == "node_modules" {
		return true
	}
	_, err := fs.Stat(tree, path.Join(dir, "go.mod"))
	return err == nil || base[0] == '.' || base[0] == '_'
}

func (s *source) add(name, text string) error {
	syntax, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	f := &sourceFile{path: name, text: text, syntax: syntax}
	s.files = append(s.files, f)
	for _, decl := range syntax.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			d := &declaration{span: f.span(decl), file: f}
			if decl.Body != nil {
				d.fn = decl
			}
			s.index(funcName(decl), d)
		case *ast.GenDecl:
			s.indexSpecs(f, decl)
		}
	}
	return nil
}

func (s *source) indexSpecs(f *sourceFile, decl *ast.GenDecl) {
	for _, spec := range decl.Specs {
		d := &declaration{span: f.span(spec), file: f}
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			s.index(spec.Name.Name, d)
		case *ast.ValueSpec:
			for _, name := range spec.Names {
				s.index(name.Name, d)
			}
		}
	}
}

// index qualifies a name by its directory, so that commands differ although all are package main.
func (s *source) index(name string, d *declaration) {
	qualified := path.Base(d.file.dir()) + "." + name
	s.decls[name] = append(s.decls[name], d)
	s.decls[qualified] = append(s.decls[qualified], d)
}

// funcName returns Type.method for a method, and the plain name for a function.
func funcName(fn *ast.FuncDecl) string {
	if fn.Recv != nil {
		for n := range ast.Preorder(fn.Recv.List[0].Type) {
			if receiver, ok := n.(*ast.Ident); ok {
				return receiver.Name + "." + fn.Name.Name
			}
		}
	}
	return fn.Name.Name
}

// replacement is an edit that has been located in the source.
type replacement struct {
	span // in decl.file
	text string
	decl *declaration
}

// locate finds the edits of a mutant. The error names each edit that does not match exactly once.
func (s *source) locate(m mutant) ([]replacement, error) {
	var located []replacement
	var errs []error
	for _, e := range m.edits {
		r, err := s.locateEdit(e)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s:%d: @@ %s: %w", m.path, e.line, e.decl, err))
			continue
		}
		located = append(located, r)
	}
	return located, errors.Join(errs...)
}

// locateEdit searches all declarations of the edit's name. So a forwarder or an unrelated
// namesake in another package does not make the edit ambiguous.
func (s *source) locateEdit(e edit) (replacement, error) {
	decls := s.decls[e.decl]
	if len(decls) == 0 {
		return replacement{}, errors.New("no such declaration")
	}
	var found []replacement
	var searched, matches []string
	for _, d := range decls {
		searched = append(searched, d.file.position(d.start))
		for _, r := range d.find(e) {
			found = append(found, r)
			matches = append(matches, d.file.position(r.start))
		}
	}
	switch len(found) {
	case 0:
		return replacement{}, fmt.Errorf("no match in %s for:\n%s",
			strings.Join(searched, ", "), strings.TrimRight(e.old, "\n"))
	case 1:
		return found[0], nil
	}
	return replacement{}, fmt.Errorf("%d matches (%s): add context, or name the package",
		len(found), strings.Join(matches, ", "))
}

// find returns each way to apply an edit to the declaration.
func (d *declaration) find(e edit) []replacement {
	text := trimToTokens(e.new)
	pattern := scan(e.old)
	if len(pattern) == 0 {
		if d.fn == nil {
			return nil
		}
		return []replacement{d.insert(d.file.offset(d.fn.Body.Lbrace)+1, text+";")}
	}
	var found []replacement
	for _, at := range findAll(scan(d.file.text[d.start:d.end]), pattern) {
		// The spaces keep the new text from fusing with the adjacent tokens.
		found = append(found,
			replacement{span{d.start + at.start, d.start + at.end}, " " + text + " ", d})
	}
	return found
}

// splice returns a part of the file with replacements applied. They must lie within that part.
func (f *sourceFile) splice(part span, replacements []replacement) (string, error) {
	sorted := slices.SortedStableFunc(slices.Values(replacements), func(a, b replacement) int {
		return cmp.Compare(a.start, b.start)
	})
	var out strings.Builder
	next := part.start
	for _, r := range sorted {
		if r.start < next {
			return "", fmt.Errorf("two edits overlap at %s", f.position(r.start))
		}
		out.WriteString(f.text[next:r.start])
		out.WriteString(r.text)
		next = r.end
	}
	out.WriteString(f.text[next:part.end])
	return out.String(), nil
}

// overlay maps paths, relative to the module's root, to the contents that replace these files.
type overlay map[string]string

// apply returns the files that the replacements change, with their imports fixed.
func (s *source) apply(replacements []replacement) (overlay, error) {
	byFile := make(map[*sourceFile][]replacement)
	for _, r := range replacements {
		byFile[r.decl.file] = append(byFile[r.decl.file], r)
	}
	files := make(overlay)
	for f, replacements := range byFile {
		text, err := f.splice(span{0, len(f.text)}, replacements)
		if err != nil {
			return nil, err
		}
		files[f.path], err = s.fixImports(f, text)
		if err != nil {
			return nil, fmt.Errorf("syntax error after the edits: %w", err)
		}
	}
	return files, nil
}

// mutate returns the files as they are with all the given mutants in effect.
func (s *source) mutate(mutants ...mutant) (overlay, error) {
	var all []replacement
	for _, m := range mutants {
		replacements, err := s.locate(m)
		if err != nil {
			return nil, err
		}
		all = append(all, replacements...)
	}
	return s.apply(all)
}

// write stores the overlay in dir, and returns the value for the go command's -overlay flag.
func (o overlay) write(root, dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	replace := make(map[string]string)
	for name, text := range o {
		// The suffix keeps the go command from taking dir for a package.
		stored := filepath.Join(dir, strings.ReplaceAll(name, "/", "-")+".txt")
		if err := os.WriteFile(stored, []byte(text), 0o644); err != nil {
			return "", err
		}
		replace[filepath.Join(root, name)] = stored
	}
	index, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	indexPath := filepath.Join(dir, "overlay.json")
	return indexPath, os.WriteFile(indexPath, index, 0o644)
}
