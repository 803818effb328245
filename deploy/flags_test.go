package deploy_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// flags are those of a program that do what they say, each with its environment variable.
type flags struct {
	program string
	prefix  string // of variables
	names   map[string]bool
}

func (f flags) variable(name string) string {
	return f.prefix + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// serverFlags reads the table of detcd's flags (cmd/detcd/table.go), without those that are accepted and have no effect, and without older spellings.
func serverFlags(t testing.TB) flags {
	t.Helper()
	f := flags{program: "detcd", prefix: "ETCD_", names: map[string]bool{}}
	rows := 0
	eachFile(t, "../cmd/detcd/table.go", func(n ast.Node) {
		row, ok := n.(*ast.CompositeLit)
		if !ok {
			return
		}
		name, counts := "", true
		for _, e := range row.Elts {
			field, ok := e.(*ast.KeyValueExpr)
			if !ok {
				return
			}
			switch key, _ := field.Key.(*ast.Ident); {
			case key == nil:
				return
			case key.Name == "name":
				name = text(field.Value)
			case key.Name == "support" || key.Name == "alias":
				counts = false
			}
		}
		if name != "" {
			rows++
			f.names[name] = counts
		}
	})
	if rows < 100 {
		t.Fatalf("only %d flags were found in cmd/detcd/table.go: is it written otherwise now?", rows)
	}
	return f
}

// clientFlags reads the flags that all commands of detcdctl take (cmd/detcdctl/globals.go).
func clientFlags(t testing.TB) flags {
	t.Helper()
	f := flags{program: "detcdctl", prefix: "ETCDCTL_", names: map[string]bool{}}
	eachFile(t, "../cmd/detcdctl/globals.go", func(n ast.Node) {
		call, ok := n.(*ast.CallExpr)
		if !ok || len(call.Args) < 3 {
			return
		}
		if method, ok := call.Fun.(*ast.SelectorExpr); ok && (strings.HasSuffix(method.Sel.Name, "Var") || strings.HasSuffix(method.Sel.Name, "VarP")) {
			f.names[text(call.Args[1])] = true
		}
	})
	if len(f.names) < 20 {
		t.Fatalf("only %d flags were found in cmd/detcdctl/globals.go: is it written otherwise now?", len(f.names))
	}
	return f
}

func eachFile(t testing.TB, pattern string, visit func(ast.Node)) {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) == 0 {
		t.Fatalf("%s: nothing there, error %v", pattern, err)
	}
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			visit(n)
			return true
		})
	}
}

// text is the value of a string in Go's notation; empty if it is none.
func text(e ast.Expr) string {
	if literal, ok := e.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		value, _ := strconv.Unquote(literal.Value)
		return value
	}
	return ""
}

// settings gathers what a program is told by arguments and variables, by the names of flags. It reports those that the program does not know, or that have no effect.
func (f flags) settings(t testing.TB, where string, args []string, environ map[string]string) map[string]string {
	t.Helper()
	told := map[string]string{}
	for _, arg := range args {
		name, value, valued := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
		if !strings.HasPrefix(arg, "--") || !valued {
			t.Errorf("%s: write --flag=value, not %q", where, arg)
		}
		if !f.names[name] {
			t.Errorf("%s: %s has no flag --%s that has an effect", where, f.program, name)
		}
		if _, twice := told[name]; twice {
			t.Errorf("%s: --%s is given twice", where, name)
		}
		told[name] = value
	}
	byVariable := map[string]string{}
	for name, counts := range f.names {
		if counts {
			byVariable[f.variable(name)] = name
		}
	}
	for variable, value := range environ {
		if !strings.HasPrefix(variable, f.prefix) {
			continue
		}
		name, known := byVariable[variable]
		if !known {
			t.Errorf("%s: %s has no variable %s that has an effect", where, f.program, variable)
		}
		if _, twice := told[name]; twice {
			t.Errorf("%s: both --%s and %s are given", where, name, variable)
		}
		told[name] = value
	}
	return told
}

// checkMember holds a member's settings together: others reach it where it listens, and the list of members names it as it names itself. TLS is on
// wherever there are certificates, and nowhere else. It returns the ports, by flag.
func checkMember(t testing.TB, where string, told map[string]string) map[string]string {
	t.Helper()
	ports := map[string]string{}
	for name, value := range told {
		if !strings.HasSuffix(name, "-urls") {
			continue
		}
		for _, one := range strings.Split(value, ",") {
			u, err := url.Parse(one)
			if err != nil || u.Port() == "" || u.Path != "" {
				t.Errorf("%s: --%s: %q is no URL of a port: %v", where, name, one, err)
				continue
			}
			if before, ok := ports[name]; ok && before != u.Port() {
				t.Errorf("%s: --%s names the ports %s and %s", where, name, before, u.Port())
			}
			ports[name] = u.Port()
			certificate := told["cert-file"]
			if strings.Contains(name, "peer") {
				certificate = told["peer-cert-file"]
			}
			if secure := u.Scheme == "https"; secure != (certificate != "") && name != "listen-metrics-urls" {
				t.Errorf("%s: --%s is %s, and the certificate for it %q", where, name, one, certificate)
			}
		}
	}
	for listens, advertised := range map[string]string{"listen-peer-urls": "initial-advertise-peer-urls", "listen-client-urls": "advertise-client-urls"} {
		if ports[listens] == "" || ports[listens] != ports[advertised] {
			t.Errorf("%s: the member listens for others at port %q (--%s), and tells them port %q (--%s)", where, ports[listens], listens, ports[advertised], advertised)
		}
	}
	itself := told["name"] + "=" + told["initial-advertise-peer-urls"]
	if !strings.Contains(","+told["initial-cluster"]+",", ","+itself+",") {
		t.Errorf("%s: --initial-cluster is %q, and has no %q", where, told["initial-cluster"], itself)
	}
	if members := strings.Count(told["initial-cluster"], "="); members != 3 {
		t.Errorf("%s: the cluster has %d members, not 3", where, members)
	}
	return ports
}
