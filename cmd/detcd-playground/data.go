//go:build !js

package main

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/cmd/detcd-playground/play"
)

// writeData writes the scene list, the recordings, and the source of the functions that films name.
func writeData(root, dir string) error {
	code, err := readCode(root)
	if err != nil {
		return err
	}
	files := map[string]any{"scenes": play.Scenes(), "code": code}
	for _, s := range recordedScenes() {
		rec, err := readRecording(root, s)
		if err != nil {
			return err
		}
		files["recorded-"+s.Name] = rec
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, content := range files {
		text, err := json.Marshal(content)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name+".json"), text, 0o644)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// function is a function's source, with its comment.
type function struct {
	File string `json:"file"`
	Line int    `json:"line"`
	Text string `json:"text"`
}

// recordedPackages have the functions that recording.Event.Code can name.
var recordedPackages = []string{
	"node", "node/api/call", "node/api/serve", "node/backup", "node/core", "node/health",
	"node/identity", "node/integrity", "node/lease", "node/membership", "node/peer", "node/quota",
	"node/request", "node/shadow", "node/space", "node/state", "node/storage",
	"node/storage/raftlog", "node/storage/transfer", "node/retryqueue", "node/wire",
}

// readCode returns the functions of those packages, by their names in recording.Event.Code.
func readCode(root string) (map[string]function, error) {
	all := map[string]function{}
	for _, pkg := range recordedPackages {
		files, err := os.ReadDir(filepath.Join(root, pkg))
		for i := 0; i < len(files) && err == nil; i++ {
			if name := files[i].Name(); strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go") {
				err = readFunctions(root, path.Join(pkg, name), all)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

func readFunctions(root, file string, into map[string]function) error {
	text, err := os.ReadFile(filepath.Join(root, file))
	if err != nil {
		return err
	}
	fset := token.NewFileSet()
	parsed, err := parser.ParseFile(fset, file, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	for _, d := range parsed.Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok {
			continue
		}
		name, from := f.Name.Name, fset.Position(f.Pos())
		if f.Doc != nil {
			from = fset.Position(f.Doc.Pos())
		}
		if f.Recv != nil {
			receiver, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*"), "[")
			name = receiver + "." + name
		}
		into[path.Dir(file)+"."+name] = function{file, from.Line, string(text[from.Offset:fset.Position(f.End()).Offset])}
	}
	return nil
}
