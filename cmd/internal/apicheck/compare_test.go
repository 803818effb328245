package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

func TestAPI_TellsBreaksFromCompatibleChanges(t *testing.T) {
	const typeT = "type T struct{ A int }; func (T) M() {}"
	const before = typeT + `
		func F(t *T, more ...byte) (r result)
		type result struct{ N int }
		type Opaque struct{ hidden int }
		type I interface{ Do() }
		var V []string
		const Newest, Limit = 9, 5`
	recorded := apiOfSource(t, before, "").list("")
	for _, c := range []struct{ old, new, internal, broken string }{
		{old: "A int", new: "A, B int"},
		{old: "t *T, more ...byte", new: "other *T, rest ...uint8"},
		{old: "result", new: "renamed"},
		{old: "= 9,", new: "= 10,"},
		{old: typeT, new: "type T = U; type U struct{ A int }; func (U) M() {}"},
		{old: typeT, new: "type T = p.T", internal: typeT},
		{old: typeT, new: "type T = p.T", internal: "type T struct{ A int }", broken: "T.M"},
		{old: "func F", new: "func G", broken: "F"},
		{old: "...byte", new: "[]byte", broken: "F"},
		{old: "N int", new: "n int", broken: "F#0.N"},
		{old: "A int", new: "A int64", broken: "T.A"},
		{old: "{ A int }", new: "{ E }; type E struct{ A int }", broken: "T.A"},
		{old: "A int", new: "A int; B []int", broken: "T"},
		{old: "hidden int", new: "hidden func()", broken: "Opaque"},
		{old: "(T) M", new: "(*T) M", broken: "T.M"},
		{old: "Do()", new: "Do(); More()", broken: "I"},
		{old: "[]string", new: "string", broken: "V"},
		{old: "9, 5", new: "9, 6", broken: "Limit"},
		{old: "= 9,", new: "= 8,", broken: "Newest"},
	} {
		after := apiOfSource(t, strings.ReplaceAll(before, c.old, c.new), c.internal)
		broken := strings.Join(after.broken(recorded), "\n")
		first, _, _ := strings.Cut(strings.TrimPrefix(broken, "statemachine/format."), " ")
		if first != c.broken {
			t.Errorf("%q to %q breaks %q, want %q", c.old, c.new, broken, c.broken)
		}
	}
}

func TestAPI_FindsNewNamesAndRecordsAHiddenTypeOnce(t *testing.T) {
	const internal = "type H struct{ N int }; type Other struct{}"
	recorded := apiOfSource(t, "type T struct{}", internal).list("")
	grown := apiOfSource(t, "type T struct{ A, B *p.H }", internal)
	got := strings.ReplaceAll(strings.Join(grown.unrecorded(recorded), "; "), "statemachine/format.", "")
	const want = "T.A field *hidden; T.A#0 comparable; T.A#0 type struct; T.A#0.N field int; " +
		"T.B field *hidden; T.B#0 same T.A#0"
	if got != want {
		t.Errorf("new facts: %s\nwant: %s", got, want)
	}
	for source, breaks := range map[string]bool{
		"type T struct{ First, A, B *p.H }":   false,
		"type T struct{ A *p.H; B *p.Other }": true,
	} {
		if broken := apiOfSource(t, source, internal).broken(grown.list("")); (broken != nil) != breaks {
			t.Errorf("%s breaks %q", source, broken)
		}
	}
}

// onePackage is a types.Importer.
type onePackage struct{ *types.Package }

func (p onePackage) Import(string) (*types.Package, error) { return p.Package, nil }

// apiOfSource describes a package that imports an internal one as p.
func apiOfSource(t *testing.T, source, internal string) *api {
	t.Helper()
	check := func(path, source string, imported *types.Package) *types.Package {
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, "", "package p; "+source, 0)
		if err != nil {
			t.Fatal(err)
		}
		config := types.Config{IgnoreFuncBodies: true, Importer: onePackage{imported}}
		pkg, err := config.Check(module+path, fset, []*ast.File{file}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return pkg
	}
	inner := check("statemachine/internal/p", internal, nil)
	outer := check("statemachine/format", `import "p"; `+source, inner)
	return describeAPI([]*types.Package{inner, outer})
}
