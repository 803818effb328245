// Command unit makes small changes in the code of one package, one at a time, and runs the package's tests on each. A change that no test notices is printed: a
// test is missing, or the change makes no difference.
//
// Survivors that make no difference are mostly of these kinds:
//
//   - Only the cost differs: room that is asked for in advance, a fast path with a slow one behind
//     it.
//   - The border can't be met, or both sides do the same: sizes in a log are multiples of 8.
//   - Another check stands behind it: the sum over a snapshot finds all damage that an earlier
//     check misses.
//   - Only the words of an error differ, or a file is not closed, which netio/e2e counts.
//
// gremlins, the usual tool, only swaps operators. It leaves out no statement and no part of a
// condition, which is how checks get lost, and it builds the tests anew for each change.
//
// The tests are built once, with all changes in them; the environment says which one is in effect. So a change costs no compiling, only the tests that reach it. What
// is known is kept in tmp/unit-mutants, and the next run goes on from there. It runs one process at a time.
package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

func main() {
	limit := flag.Duration("for", 10*time.Minute, "how long to try changes; the next run goes on")
	only := flag.String("only", "", "regular expression: which changes")
	full := flag.Bool("full", false, "try what has survived so far with the tests in their long form (without -short)")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "unit: name one package, such as ./node/wal")
		os.Exit(2)
	}
	if err := run(flag.Arg(0), *limit, *only, *full); err != nil {
		fmt.Fprintln(os.Stderr, "unit:", err)
		os.Exit(1)
	}
}

func run(pattern string, limit time.Duration, only string, full bool) error {
	wanted, err := regexp.Compile(only)
	if err != nil {
		return err
	}
	p, err := load(pattern)
	if err != nil {
		return err
	}
	p.full = full
	if err := p.build(); err != nil {
		return err
	}
	if err := p.readVerdicts(); err != nil {
		return err
	}
	tests, err := p.tests()
	if err != nil {
		return err
	}
	out, err := os.OpenFile(p.verdictFile(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer out.Close() // each line is written at once
	// In an order of chance, so that what a run of a few minutes finds is a fair sample. What has survived comes first: there may be new tests.
	order := rand.New(rand.NewPCG(1, 1)).Perm(len(p.changes))
	slices.SortStableFunc(order, func(a, b int) int { return p.escapes(b) - p.escapes(a) })
	for end := time.Now().Add(limit); len(order) > 0 && time.Now().Before(end); order = order[1:] {
		c := &p.changes[order[0]]
		if p.verdicts[c.String()] != "" || !wanted.MatchString(c.String()) || full && !p.escaped[c.String()] {
			continue
		}
		verdict, err := p.try(c, tests)
		if err != nil {
			return err
		}
		p.verdicts[c.String()] = verdict
		if _, err := fmt.Fprintf(out, "%s\t%s\t%s\n", verdict, p.stamp(verdict), c); err != nil {
			return err
		}
	}
	p.report()
	return nil
}

// A verdict on a change.
const (
	killed    = "killed"
	survived  = "survived"
	unreached = "unreached" // no test comes there
)

// subject is the package under test.
type subject struct {
	ImportPath, Dir, Name string
	GoFiles               []string

	full     bool   // tests run in their long form
	work     string // the folder for what is made
	binary   string
	flags    []string // for the binary
	code     string   // a hash of the package's code, without its tests
	built    string   // a hash of the binary
	changes  []change
	verdicts map[string]string // by change
	escaped  map[string]bool   // changes that no test has noticed the last time, with whatever tests there were
}

// load finds a package and makes changed copies of its files.
func load(pattern string) (*subject, error) {
	list := exec.Command("go", "list", "-export", "-deps", "-json=ImportPath,Dir,Name,GoFiles,Export", pattern)
	list.Stderr = os.Stderr
	listed, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	p, exports := &subject{verdicts: map[string]string{}, escaped: map[string]bool{}}, map[string]string{}
	for in := json.NewDecoder(strings.NewReader(string(listed))); ; {
		one := struct {
			*subject
			Export string
		}{subject: &subject{}}
		if err := in.Decode(&one); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		exports[one.ImportPath] = one.Export
		p.ImportPath, p.Dir, p.Name, p.GoFiles = one.ImportPath, one.Dir, one.Name, one.GoFiles // the package itself comes last
	}
	p.work, err = filepath.Abs(filepath.Join("tmp", "unit-mutants", strings.ReplaceAll(strings.Trim(pattern, "./"), "/", "-")))
	if err != nil {
		return nil, err
	}
	return p, p.change(exports)
}

// change writes changed copies of the package's files, and the overlay that puts them in the place of the files.
func (p *subject) change(exports map[string]string) error {
	set := token.NewFileSet()
	var files []*ast.File
	var sources [][]byte
	hash := sha256.New()
	for _, name := range p.GoFiles {
		source, err := os.ReadFile(filepath.Join(p.Dir, name))
		if err != nil {
			return err
		}
		f, err := parser.ParseFile(set, name, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		hash.Write(source)
		files, sources = append(files, f), append(sources, source)
	}
	p.code = fmt.Sprintf("%x", hash.Sum(nil)[:6])
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	config := types.Config{Importer: importer.ForCompiler(set, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })}
	pkg, err := config.Check(p.ImportPath, set, files, info)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(p.work, 0o755); err != nil {
		return err
	}
	overlay := map[string]string{}
	put := func(name string, text []byte) error {
		overlay[filepath.Join(p.Dir, name)] = filepath.Join(p.work, name)
		return os.WriteFile(filepath.Join(p.work, name), text, 0o644)
	}
	for i, f := range files {
		c := changer{set: set, info: info, pkg: pkg, source: sources[i], changes: &p.changes, before: map[int]string{}, after: map[int]string{}, places: map[ast.Expr]bool{}}
		ast.Inspect(f, c.visit)
		if err := put(p.GoFiles[i], c.apply()); err != nil {
			return err
		}
	}
	if err := put("unit_mutants.go", fmt.Appendf(nil, switches, p.Name, len(p.changes)+1)); err != nil {
		return err
	}
	text, err := json.Marshal(map[string]any{"Replace": overlay})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(p.work, "overlay.json"), text, 0o644)
}

// build builds the tests, with all changes in them.
func (p *subject) build() error {
	p.binary = filepath.Join(p.work, "tests")
	build := exec.Command("go", "test", "-c", "-vet=off", "-trimpath", "-overlay", filepath.Join(p.work, "overlay.json"), "-o", p.binary, p.ImportPath)
	build.Stderr = os.Stderr
	if err := build.Run(); err != nil {
		return fmt.Errorf("build the changed tests: %w", err)
	}
	binary, err := os.ReadFile(p.binary)
	if err != nil {
		return err
	}
	p.built = fmt.Sprintf("%x", sha256.Sum256(binary))[:12]
	if bytes.Contains(binary, []byte("rapid.nofailfile")) {
		p.flags = []string{"-rapid.nofailfile"} // else each failure would leave a file in the package's testdata
	}
	return nil
}

func (p *subject) verdictFile() string { return filepath.Join(p.work, "verdicts.txt") }

// stamp says what a verdict holds for. Who is killed stays so for as long as the code is the same, as tests are rarely taken away; who survived is tried
// again when the tests have changed.
func (p *subject) stamp(verdict string) string {
	switch {
	case verdict == killed:
		return p.code
	case p.full:
		return p.built + "-full"
	}
	return p.built
}

// readVerdicts takes in what earlier runs have found.
func (p *subject) readVerdicts() error {
	f, err := os.Open(p.verdictFile())
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		w := strings.SplitN(lines.Text(), "\t", 3)
		if len(w) != 3 {
			continue // cut off
		}
		p.escaped[w[2]] = w[0] != killed
		if w[1] == p.stamp(w[0]) {
			p.verdicts[w[2]] = w[0]
		}
	}
	return lines.Err()
}

// escapes is 1 where no test has noticed a change so far.
func (p *subject) escapes(i int) int {
	if p.escaped[p.changes[i].String()] {
		return 1
	}
	return 0
}

// test is one test of the package, as it went without any change.
type test struct {
	name    string
	reached []byte // by number of a change: 1 if the test comes there
	cost    time.Duration
}

// tests runs each test alone, the sound code in it, and returns them, the cheapest first.
func (p *subject) tests() (all []test, err error) {
	list := exec.Command(p.binary, "-test.list", ".")
	list.Dir = p.Dir
	names, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list the tests: %w", err)
	}
	report := filepath.Join(p.work, "reached")
	for _, name := range strings.Fields(string(names)) {
		if strings.HasPrefix(name, "Benchmark") {
			continue
		}
		t := test{name: name}
		if err := os.WriteFile(report, make([]byte, len(p.changes)+1), 0o644); err != nil {
			return nil, err
		}
		passed, cost, err := p.start(0, report, []string{name}, 10*time.Minute)
		if err != nil {
			return nil, err
		}
		if !passed {
			return nil, fmt.Errorf("%s fails without any change", name)
		}
		if t.reached, err = os.ReadFile(report); err != nil {
			return nil, err
		}
		t.cost = cost
		all = append(all, t)
	}
	slices.SortStableFunc(all, func(a, b test) int { return cmp.Compare(a.cost, b.cost) })
	return all, nil
}

// cheap is how much computing the tests may take that run together in one process.
const cheap = 500 * time.Millisecond

// try runs the tests that reach a change, the cheapest first, until one fails.
func (p *subject) try(c *change, tests []test) (verdict string, err error) {
	verdict = unreached
	for len(tests) > 0 {
		var names []string
		var cost time.Duration
		for len(tests) > 0 && (len(names) == 0 || cost+tests[0].cost < cheap) {
			if tests[0].reached[c.number] != 0 {
				names, cost = append(names, tests[0].name), cost+tests[0].cost
			}
			tests = tests[1:]
		}
		if len(names) == 0 {
			break
		}
		passed, _, err := p.start(c.number, "", names, cost)
		if err != nil || !passed {
			return killed, err
		}
		verdict = survived
	}
	return verdict, nil
}

// start runs tests with a change in effect, 0: none. They fail, too, where they take far more than they should, counted in computing time: the machine may be busy.
func (p *subject) start(number int, report string, names []string, cost time.Duration) (passed bool, took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute) // for those that wait for ever
	defer cancel()
	// A change may make a loop endless: such a process must neither go on nor take all memory.
	limits := fmt.Sprintf("ulimit -t %d && ulimit -v %d && exec \"$@\"", 2+int(5*cost.Seconds()), 6<<20)
	args := append([]string{"-c", limits, "sh", p.binary, fmt.Sprintf("-test.short=%v", !p.full), "-test.failfast", "-test.run", "^(" + strings.Join(names, "|") + ")$"}, p.flags...)
	cmd := exec.CommandContext(ctx, "sh", args...)
	cmd.Dir = p.Dir
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400", fmt.Sprintf("UNIT_MUTANT=%d", number), "UNIT_REACHED="+report)
	err = cmd.Run()
	if failed := new(exec.ExitError); err != nil && !errors.As(err, &failed) {
		return false, 0, err
	}
	return err == nil, cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

// report prints what came of all changes, and those that no test notices.
func (p *subject) report() {
	count := map[string]int{}
	for i := range p.changes {
		count[p.verdicts[p.changes[i].String()]]++
	}
	fmt.Printf("%s: %d changes: %d killed, %d survived, %d reached by no test, %d not tried yet\n",
		p.ImportPath, len(p.changes), count[killed], count[survived], count[unreached], count[""])
	for _, c := range slices.Sorted(maps.Keys(p.verdicts)) {
		if v := p.verdicts[c]; v != killed {
			fmt.Printf("  %-9s %s\n", v, c)
		}
	}
}
