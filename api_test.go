package detcd_test

import (
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/coreos/go-semver/semver"
	"golang.org/x/tools/go/packages"
)

var recordAPI = flag.Bool("record-api", false, "record new exported names and make targets")

// forUsers matches the facts of api.txt: make targets, the packages that are meant for users, and
// the names that those need from others. api-legacy.txt has the rest.
var forUsers = regexp.MustCompile(`^(make:|(embed|sim/detcdtest|node/inspectpb|netio/config)\.|` +
	`(netio/(discovery|server|tls|tracing)\.Config|node\.(History|Retained|ErrReopen))\b)`)

// versionConstants may grow. All other constants keep their values.
var versionConstants = strings.Fields(`netio/build.Version node.ClusterVersion node/call.Version
	node/call.StorageVersion node/links.Protocol statemachine/format.Newest statemachine/format.Log
	statemachine/format.Reach statemachine/format.Snapshot statemachine/format.Timeline
	statemachine/format.Values statemachine/format.Archive statemachine/format.Wire`)

// Both lists are promises. So each addition needs a deliberate step, and shows in a diff.
func TestAPI_IsCompatible(t *testing.T) {
	today := describeAPI(loadDeclarations(t))
	for _, target := range makeTargets(t, "Makefile") {
		today.facts["make:"+target+" target"] = true
	}
	recorded := strings.Split(strings.TrimSpace(read(t, "api.txt")+read(t, "api-legacy.txt")), "\n")
	for _, fact := range today.broken(recorded) {
		name, _, _ := strings.Cut(fact, " ")
		t.Errorf("incompatible change\nwas: %s\nnow: %q", fact, today.list(name+" "))
	}
	switch added := today.unrecorded(recorded); {
	case t.Failed():
		t.Log("Keep the old name working, with an alias or a forwarder in deprecated.go.")
	case *recordAPI:
		writeAPI(t, slices.Concat(recorded, added))
	case len(added) > 0:
		t.Errorf("%d new exported names:\n%s\nEach must work in every later release. Unexport it, "+
			"move it under internal/, or record it: go test . -run TestAPI -record-api",
			len(added), strings.Join(added, "\n"))
	}
}

func writeAPI(t *testing.T, facts []string) {
	files := map[string][]byte{}
	for _, fact := range slices.Sorted(slices.Values(facts)) {
		name := "api-legacy.txt"
		if forUsers.MatchString(fact) {
			name = "api.txt"
		}
		files[name] = append(files[name], fact+"\n"...)
	}
	for name, text := range files {
		if err := os.WriteFile(name, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// legacyNotice is in the comment of each package of api-legacy.txt, where its reader sees it.
const legacyNotice = "This package is not meant for use outside detcd."

func TestAPI_LegacyPackagesSaySo(t *testing.T) {
	checked := map[string]bool{}
	hasNotice := func(file string) bool { return strings.Contains(read(t, file), legacyNotice) }
	for fact := range strings.Lines(read(t, "api-legacy.txt")) {
		pkg, _, _ := strings.Cut(fact, ".")
		if checked[pkg] {
			continue
		}
		checked[pkg] = true
		if files, _ := filepath.Glob(pkg + "/*.go"); !slices.ContainsFunc(files, hasNotice) {
			t.Errorf("the comment of package %s must say: %s", pkg, legacyNotice)
		}
	}
}

// loadDeclarations type-checks the module without function bodies, which needs no compiling. It
// ignores type errors, as imports are unused then; go vet reports the real ones.
func loadDeclarations(t *testing.T) (pkgs []*types.Package) {
	found, err := packages.Load(typesOf("linux", "amd64", ""), "./...")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range found {
		pkgs = append(pkgs, p.Types)
	}
	return pkgs
}

var makeRule = regexp.MustCompile(`(?m)^(?:([a-z][a-z0-9-]*):(?:[^=]|$)|include (\S+))`)

func makeTargets(t *testing.T, makefile string) (targets []string) {
	for _, m := range makeRule.FindAllStringSubmatch(read(t, makefile), -1) {
		if m[1] != "" {
			targets = append(targets, m[1])
		} else {
			targets = append(targets, makeTargets(t, m[2])...)
		}
	}
	return targets
}

// list returns the facts with a prefix that are worth recording, sorted.
func (a *api) list(prefix string) (facts []string) {
	for fact, record := range a.facts {
		if record && strings.HasPrefix(fact, prefix) {
			facts = append(facts, fact)
		}
	}
	slices.Sort(facts)
	return facts
}

var typeReference = regexp.MustCompile(`@[\w/-]+\.\w+`)

// inTodaysNames rewrites a recorded fact, as a type may have moved behind an alias since.
func (a *api) inTodaysNames(fact string) string {
	return typeReference.ReplaceAllStringFunc(fact, func(name string) string {
		if t, ok := a.types[name].(*types.Named); ok {
			return a.nameOf(t)
		}
		return name
	})
}

// broken returns the recorded facts that no longer hold.
func (a *api) broken(recorded []string) (facts []string) {
	for _, fact := range recorded {
		if current := a.inTodaysNames(fact); !a.holds(current) && !a.hasGrown(current) {
			facts = append(facts, fact)
		}
	}
	return facts
}

// unrecorded returns the facts that are new.
func (a *api) unrecorded(recorded []string) []string {
	known := map[string]bool{}
	for _, fact := range recorded {
		known[a.inTodaysNames(fact)] = true
	}
	return slices.DeleteFunc(a.list(""), func(fact string) bool { return known[fact] })
}

// hasGrown reports whether the fact is about a version constant that is higher now.
func (a *api) hasGrown(fact string) bool {
	name, _, _ := strings.Cut(fact, " ")
	if !slices.Contains(versionConstants, name) {
		return false
	}
	declaration, _, _ := strings.Cut(fact, "=")
	version := func(fact string) *semver.Version {
		_, value, _ := strings.Cut(fact, " = ")
		if !strings.Contains(value, ".") {
			value += ".0.0"
		}
		return semver.New(strings.Trim(value, `"`))
	}
	now := a.list(declaration + "=")
	return len(now) == 1 && version(fact).LessThan(*version(now[0]))
}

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
