package main

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"strings"
)

// exclusion is the reason for which a block is counted apart. The first one that applies is used.
type exclusion string

const (
	counted exclusion = ""
	// generated is a file with Go's "Code generated" comment.
	generated exclusion = "generated code"
	// oldFormat is a file whose name begins with "legacy". Test data of each release reaches it.
	oldFormat exclusion = "old formats"
	// toolsOnly is a function that the linker leaves out of the server.
	toolsOnly exclusion = "not in the server"
	// assertion is a block that calls panic.
	assertion exclusion = "assertions"
)

var exclusions = []exclusion{toolsOnly, generated, oldFormat, assertion}

// linkedFunctions returns the module's functions in an executable, as
// "node/storage/wal.Log.Append". It reads the runtime's table of names, which unlike the symbol
// table includes inlined functions.
func linkedFunctions(executable []byte) map[string]bool {
	linked := map[string]bool{}
	plain := strings.NewReplacer("(*", "", ")", "")
	for name := range bytes.SplitSeq(executable, []byte{0}) {
		text, ours := bytes.CutPrefix(name, []byte(module))
		if !ours {
			continue
		}
		function := string(text)
		if from, to := strings.Index(function, "["), strings.LastIndex(function, "]"); from < to {
			function = function[:max(from, 0)] + function[to+1:]
		}
		linked[plain.Replace(function)] = true
	}
	return linked
}

// classify sets the function and exclusion of each block. The blocks of one file are adjacent.
func classify(blocks []block, sources fs.FS, linked map[string]bool) error {
	var source *sourceFile
	for i := range blocks {
		b := &blocks[i]
		if source == nil || source.name != b.file {
			text, err := fs.ReadFile(sources, b.file)
			if err != nil {
				return err
			}
			source, err = parseSource(b.file, text)
			if err != nil {
				return err
			}
		}
		source.classify(b, linked)
	}
	return nil
}

type sourceFile struct {
	name   string
	syntax *ast.File
	lines  *token.File
	panics []token.Pos
}

func parseSource(name string, text []byte) (*sourceFile, error) {
	files := token.NewFileSet()
	syntax, err := parser.ParseFile(files, name, text, parser.ParseComments)
	if err != nil {
		return nil, err
	}
	s := &sourceFile{name: name, syntax: syntax, lines: files.File(syntax.Pos())}
	ast.Inspect(syntax, func(n ast.Node) bool {
		if call, ok := n.(*ast.CallExpr); ok {
			if callee, ok := call.Fun.(*ast.Ident); ok && callee.Name == "panic" {
				s.panics = append(s.panics, call.Pos())
			}
		}
		return true
	})
	return s, nil
}

func (s *sourceFile) classify(b *block, linked map[string]bool) {
	from := s.lines.LineStart(b.line) + token.Pos(b.column-1)
	to := s.lines.LineStart(b.endLine) + token.Pos(b.endColumn-1)
	for _, declaration := range s.syntax.Decls {
		if f, ok := declaration.(*ast.FuncDecl); ok && f.Pos() <= from && from < f.End() {
			b.function = receiverPrefix(f) + f.Name.Name
		}
	}
	panics := false
	for _, at := range s.panics {
		panics = panics || from <= at && at < to
	}
	isVariable := b.function == "" || b.function == "init"
	switch base := path.Base(s.name); {
	case ast.IsGenerated(s.syntax):
		b.exclusion = generated
	case strings.HasPrefix(base, "legacy"):
		b.exclusion = oldFormat
	case !isVariable && !linked[path.Dir(s.name)+"."+b.function]:
		b.exclusion = toolsOnly
	case panics:
		b.exclusion = assertion
	}
}

// receiverPrefix returns "Type." for a method, and "" for a function.
func receiverPrefix(f *ast.FuncDecl) (prefix string) {
	if f.Recv == nil {
		return ""
	}
	ast.Inspect(f.Recv.List[0].Type, func(n ast.Node) bool {
		if name, ok := n.(*ast.Ident); ok && prefix == "" {
			prefix = name.Name + "."
		}
		return true
	})
	return prefix
}
