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
	tests, err := p.profileTests()
	if err != nil {
		return err
	}
	out, err := os.OpenFile(p.verdictFile(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer out.Close() // each line is written at once
	// In an order of chance, so that what a run of a few minutes finds is a fair sample. What has survived comes first: there may be new tests.
	order := rand.New(rand.NewPCG(1, 1)).Perm(len(p.mutations))
	slices.SortStableFunc(order, func(a, b int) int { return p.priority(b) - p.priority(a) })
	for deadline := time.Now().Add(limit); len(order) > 0 && time.Now().Before(deadline); order = order[1:] {
		c := &p.mutations[order[0]]
		if p.verdicts[c.String()] != "" || !wanted.MatchString(c.String()) || full && !p.undetected[c.String()] {
			continue
		}
		verdict, err := p.testMutation(c, tests)
		if err != nil {
			return err
		}
		p.verdicts[c.String()] = verdict
		if _, err := fmt.Fprintf(out, "%s\t%s\t%s\n", verdict, p.cacheKey(verdict), c); err != nil {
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

// target is the package under test.
type target struct {
	ImportPath, Dir, Name string
	GoFiles               []string

	full       bool   // tests run in their long form
	workDir    string // the folder for what is made
	binary     string
	flags      []string // for the binary
	sourceHash string   // a hash of the package's code, without its tests
	binaryHash string   // a hash of the binary
	mutations  []mutation
	verdicts   map[string]string // by change
	undetected map[string]bool   // changes that no test has noticed the last time, with whatever tests there were
}

// load finds a package and makes changed copies of its files.
func load(pattern string) (*target, error) {
	list := exec.Command("go", "list", "-export", "-deps", "-json=ImportPath,Dir,Name,GoFiles,Export", pattern)
	list.Stderr = os.Stderr
	listed, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	p, exports := &target{verdicts: map[string]string{}, undetected: map[string]bool{}}, map[string]string{}
	for in := json.NewDecoder(strings.NewReader(string(listed))); ; {
		pkg := struct {
			*target
			Export string
		}{target: &target{}}
		if err := in.Decode(&pkg); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		exports[pkg.ImportPath] = pkg.Export
		p.ImportPath, p.Dir, p.Name, p.GoFiles = pkg.ImportPath, pkg.Dir, pkg.Name, pkg.GoFiles // the package itself comes last
	}
	p.workDir, err = filepath.Abs(filepath.Join("tmp", "unit-mutants", strings.ReplaceAll(strings.Trim(pattern, "./"), "/", "-")))
	if err != nil {
		return nil, err
	}
	return p, p.instrument(exports)
}

// instrument writes changed copies of the package's files, and the overlay that puts them in the place of the files.
func (p *target) instrument(exports map[string]string) error {
	fset := token.NewFileSet()
	var files []*ast.File
	var sources [][]byte
	hash := sha256.New()
	for _, name := range p.GoFiles {
		source, err := os.ReadFile(filepath.Join(p.Dir, name))
		if err != nil {
			return err
		}
		f, err := parser.ParseFile(fset, name, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		hash.Write(source)
		files, sources = append(files, f), append(sources, source)
	}
	p.sourceHash = fmt.Sprintf("%x", hash.Sum(nil)[:6])
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	config := types.Config{Importer: importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })}
	pkg, err := config.Check(p.ImportPath, fset, files, info)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(p.workDir, 0o755); err != nil {
		return err
	}
	overlay := map[string]string{}
	writeFile := func(name string, text []byte) error {
		overlay[filepath.Join(p.Dir, name)] = filepath.Join(p.workDir, name)
		return os.WriteFile(filepath.Join(p.workDir, name), text, 0o644)
	}
	for i, f := range files {
		c := mutator{fset: fset, info: info, pkg: pkg, source: sources[i], mutations: &p.mutations, before: map[int]string{}, after: map[int]string{}, protected: map[ast.Expr]bool{}}
		ast.Inspect(f, c.visit)
		if err := writeFile(p.GoFiles[i], c.apply()); err != nil {
			return err
		}
	}
	if err := writeFile("unit_mutants.go", fmt.Appendf(nil, runtimeSource, p.Name, len(p.mutations)+1)); err != nil {
		return err
	}
	text, err := json.Marshal(map[string]any{"Replace": overlay})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(p.workDir, "overlay.json"), text, 0o644)
}

// build builds the tests, with all changes in them.
func (p *target) build() error {
	p.binary = filepath.Join(p.workDir, "tests")
	build := exec.Command("go", "test", "-c", "-vet=off", "-trimpath", "-overlay", filepath.Join(p.workDir, "overlay.json"), "-o", p.binary, p.ImportPath)
	build.Stderr = os.Stderr
	if err := build.Run(); err != nil {
		return fmt.Errorf("build the changed tests: %w", err)
	}
	binary, err := os.ReadFile(p.binary)
	if err != nil {
		return err
	}
	p.binaryHash = fmt.Sprintf("%x", sha256.Sum256(binary))[:12]
	if bytes.Contains(binary, []byte("rapid.nofailfile")) {
		p.flags = []string{"-rapid.nofailfile"} // else each failure would leave a file in the package's testdata
	}
	return nil
}

func (p *target) verdictFile() string { return filepath.Join(p.workDir, "verdicts.txt") }

// cacheKey says what a verdict holds for. Who is killed stays so for as long as the code is the same, as tests are rarely taken away; who survived is tried
// again when the tests have changed.
func (p *target) cacheKey(verdict string) string {
	switch {
	case verdict == killed:
		return p.sourceHash
	case p.full:
		return p.binaryHash + "-full"
	}
	return p.binaryHash
}

// readVerdicts takes in what earlier runs have found.
func (p *target) readVerdicts() error {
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
		fields := strings.SplitN(lines.Text(), "\t", 3)
		if len(fields) != 3 {
			continue // cut off
		}
		p.undetected[fields[2]] = fields[0] != killed
		if fields[1] == p.cacheKey(fields[0]) {
			p.verdicts[fields[2]] = fields[0]
		}
	}
	return lines.Err()
}

// priority is 1 where no test has noticed a change so far.
func (p *target) priority(i int) int {
	if p.undetected[p.mutations[i].String()] {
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

// profileTests runs each test alone, the sound code in it, and returns them, the cheapest first.
func (p *target) profileTests() (all []test, err error) {
	list := exec.Command(p.binary, "-test.list", ".")
	list.Dir = p.Dir
	names, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list the tests: %w", err)
	}
	coverageFile := filepath.Join(p.workDir, "reached")
	for _, name := range strings.Fields(string(names)) {
		if strings.HasPrefix(name, "Benchmark") {
			continue
		}
		t := test{name: name}
		if err := os.WriteFile(coverageFile, make([]byte, len(p.mutations)+1), 0o644); err != nil {
			return nil, err
		}
		passed, cost, err := p.runTests(0, coverageFile, []string{name}, 10*time.Minute)
		if err != nil {
			return nil, err
		}
		if !passed {
			return nil, fmt.Errorf("%s fails without any change", name)
		}
		if t.reached, err = os.ReadFile(coverageFile); err != nil {
			return nil, err
		}
		t.cost = cost
		all = append(all, t)
	}
	slices.SortStableFunc(all, func(a, b test) int { return cmp.Compare(a.cost, b.cost) })
	return all, nil
}

// maxBatchCost is how much computing the tests may take that run together in one process.
const maxBatchCost = 500 * time.Millisecond

// testMutation runs the tests that reach a change, the cheapest first, until one fails.
func (p *target) testMutation(c *mutation, tests []test) (verdict string, err error) {
	verdict = unreached
	for len(tests) > 0 {
		var names []string
		var cost time.Duration
		for len(tests) > 0 && (len(names) == 0 || cost+tests[0].cost < maxBatchCost) {
			if tests[0].reached[c.number] != 0 {
				names, cost = append(names, tests[0].name), cost+tests[0].cost
			}
			tests = tests[1:]
		}
		if len(names) == 0 {
			break
		}
		passed, _, err := p.runTests(c.number, "", names, cost)
		if err != nil || !passed {
			return killed, err
		}
		verdict = survived
	}
	return verdict, nil
}

// runTests runs tests with a change in effect, 0: none. They fail, too, where they take far more than they should, counted in computing time: the machine may be busy.
func (p *target) runTests(number int, coverageFile string, names []string, cost time.Duration) (passed bool, cpuTime time.Duration, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute) // for those that wait for ever
	defer cancel()
	// A change may make a loop endless: such a process must neither go on nor take all memory.
	limits := fmt.Sprintf("ulimit -t %d && ulimit -v %d && exec \"$@\"", 2+int(5*cost.Seconds()), 6<<20)
	args := append([]string{"-c", limits, "sh", p.binary, fmt.Sprintf("-test.short=%v", !p.full), "-test.failfast", "-test.run", "^(" + strings.Join(names, "|") + ")$"}, p.flags...)
	cmd := exec.CommandContext(ctx, "sh", args...)
	cmd.Dir = p.Dir
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400", fmt.Sprintf("UNIT_MUTANT=%d", number), "UNIT_REACHED="+coverageFile)
	err = cmd.Run()
	if exitErr := new(exec.ExitError); err != nil && !errors.As(err, &exitErr) {
		return false, 0, err
	}
	return err == nil, cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

// report prints what came of all changes, and those that no test notices.
func (p *target) report() {
	count := map[string]int{}
	for i := range p.mutations {
		count[p.verdicts[p.mutations[i].String()]]++
	}
	fmt.Printf("%s: %d changes: %d killed, %d survived, %d reached by no test, %d not tried yet\n",
		p.ImportPath, len(p.mutations), count[killed], count[survived], count[unreached], count[""])
	for _, c := range slices.Sorted(maps.Keys(p.verdicts)) {
		if v := p.verdicts[c]; v != killed {
			fmt.Printf("  %-9s %s\n", v, c)
		}
	}
}
