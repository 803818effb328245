package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

// Without a change in effect the code must do what it did, whatever stands within what: so the whole text is looked at.
func TestChanger_PutsChangesIntoTheText(t *testing.T) {
	for source, want := range map[string]string{
		"i++":                   "if !unitOn(1) { i++ }",
		"i = i - 1":             "if !unitOn(1) { i = (i - 1 + unitOff[int](2)) }",
		"ok = !ok && i == 2":    "if !unitOn(1) { ok = !(unitOn(2) || !unitOn(3) && (ok)) && (unitOn(4) || !unitOn(5) && (i == 2)) }",
		"if i < 2 { return }":   "if ((unitOn(2) || !unitOn(3) && (i < 2)) || unitOn(1) && (i) == (2)) { return }",
		"for i >= 2 { break }":  "for ((unitOn(2) || !unitOn(3) && (i >= 2)) && !(unitOn(1) && (i) == (2))) { if !unitOn(4) { break } }",
		"f(); defer f()":        "if !unitOn(1) { f() }; if !unitOn(2) { defer f() }",
		"a := 1 + 2; _ = a":     "a := 1 + 2; _ = a",
		"panic(ok)":             "panic((unitOn(1) || !unitOn(2) && (ok)))",
		"p := &ok; _ = p":       "p := &ok; _ = p",
		"var s []int; _ = s[i]": "var s []int; _ = s[i]",
	} {
		const before, after = "package p\nfunc f() bool { return false }\nfunc g(i int, ok bool) { ", " }\n"
		source, want := before+source+after, before+want+after
		set := token.NewFileSet()
		f, err := parser.ParseFile(set, "p.go", source, 0)
		if err != nil {
			t.Fatal(err)
		}
		info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
		pkg, err := new(types.Config).Check("p", set, []*ast.File{f}, info)
		if err != nil {
			t.Fatal(err)
		}
		var changes []mutation
		c := mutator{fset: set, info: info, pkg: pkg, source: []byte(source), mutations: &changes, before: map[int]string{}, after: map[int]string{}, protected: map[ast.Expr]bool{}}
		ast.Inspect(f, c.visit)
		if got := string(c.apply()); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		if slices.ContainsFunc(changes, func(c mutation) bool { return c.pos.Line != 3 || c.description == "" }) {
			t.Errorf("%s: %v", source, changes)
		}
	}
}
