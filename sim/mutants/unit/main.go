// Command unit does mutation testing of one package. It prints each mutation that the package's
// tests miss: either a test is missing, or the mutation is equivalent.
//
// Most equivalent mutations are of these kinds:
//
//   - Only the cost differs, as with preallocation or a fast path.
//   - The boundary is unreachable, or both sides behave alike: WAL sizes are multiples of 8.
//   - Another check covers it: a snapshot's checksum finds all damage that an earlier check misses.
//   - Only an error's text differs, or a file stays open, which netio/e2e detects.
//
// gremlins, the usual tool, only swaps operators, and rebuilds the tests for each mutation. It
// drops no statement and no part of a condition, which is how checks get lost.
//
// Here the tests are built once, and the environment selects the mutation. So a mutation costs only
// the tests that reach it. Results are kept in tmp/unit-mutants, and the next run resumes from
// them. One process runs at a time.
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
	limit := flag.Duration("for", 10*time.Minute, "time limit; the next run resumes")
	only := flag.String("only", "", "test only the mutations that match this `regexp`")
	full := flag.Bool("full", false, "retest the survivors without -short")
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
	selected, err := regexp.Compile(only)
	if err != nil {
		return err
	}
	ta, err := load(pattern)
	if err != nil {
		return err
	}
	ta.full = full
	if err := ta.build(); err != nil {
		return err
	}
	if err := ta.readVerdicts(); err != nil {
		return err
	}
	tests, err := ta.profileTests()
	if err != nil {
		return err
	}
	out, err := os.OpenFile(ta.verdictFile(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer out.Close() // writes are unbuffered
	// The order is random, so that a short run is a fair sample. Earlier survivors come first, as
	// there may be new tests.
	order := rand.New(rand.NewPCG(1, 1)).Perm(len(ta.mutations))
	slices.SortStableFunc(order, func(a, b int) int { return ta.priority(b) - ta.priority(a) })
	for deadline := time.Now().Add(limit); len(order) > 0 && time.Now().Before(deadline); order = order[1:] {
		m := &ta.mutations[order[0]]
		if ta.verdicts[m.String()] != "" || !selected.MatchString(m.String()) || full && !ta.undetected[m.String()] {
			continue
		}
		verdict, err := ta.testMutation(m, tests)
		if err != nil {
			return err
		}
		ta.verdicts[m.String()] = verdict
		if _, err := fmt.Fprintf(out, "%s\t%s\t%s\n", verdict, ta.cacheKey(verdict), m); err != nil {
			return err
		}
	}
	ta.report()
	return nil
}

// The verdicts on a mutation.
const (
	killed    = "killed"
	survived  = "survived"
	unreached = "unreached" // no test executes it
)

// target is the package under test.
type target struct {
	ImportPath, Dir, Name string
	GoFiles               []string

	full       bool   // run without -short
	workDir    string // for generated files
	binary     string
	flags      []string // for the binary
	sourceHash string   // excludes the tests
	binaryHash string
	mutations  []mutation
	verdicts   map[string]string // by mutation
	undetected map[string]bool   // mutations that the last attempt did not kill
}

// load finds a package and instruments it.
func load(pattern string) (*target, error) {
	list := exec.Command("go", "list", "-export", "-deps", "-json=ImportPath,Dir,Name,GoFiles,Export", pattern)
	list.Stderr = os.Stderr
	listed, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	ta, exports := &target{verdicts: map[string]string{}, undetected: map[string]bool{}}, map[string]string{}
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
		ta.ImportPath, ta.Dir, ta.Name, ta.GoFiles = pkg.ImportPath, pkg.Dir, pkg.Name, pkg.GoFiles // the package itself comes last
	}
	ta.workDir, err = filepath.Abs(filepath.Join("tmp", "unit-mutants", strings.ReplaceAll(strings.Trim(pattern, "./"), "/", "-")))
	if err != nil {
		return nil, err
	}
	return ta, ta.instrument(exports)
}

// instrument writes mutated copies of the package's files, and a build overlay for them.
func (ta *target) instrument(exports map[string]string) error {
	fset := token.NewFileSet()
	var files []*ast.File
	var sources [][]byte
	hash := sha256.New()
	for _, name := range ta.GoFiles {
		source, err := os.ReadFile(filepath.Join(ta.Dir, name))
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
	ta.sourceHash = fmt.Sprintf("%x", hash.Sum(nil)[:6])
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	config := types.Config{Importer: importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })}
	pkg, err := config.Check(ta.ImportPath, fset, files, info)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(ta.workDir, 0o755); err != nil {
		return err
	}
	overlay := map[string]string{}
	writeFile := func(name string, text []byte) error {
		overlay[filepath.Join(ta.Dir, name)] = filepath.Join(ta.workDir, name)
		return os.WriteFile(filepath.Join(ta.workDir, name), text, 0o644)
	}
	for i, f := range files {
		m := mutator{fset: fset, info: info, pkg: pkg, source: sources[i], mutations: &ta.mutations, before: map[int]string{}, after: map[int]string{}, protected: map[ast.Expr]bool{}}
		ast.Inspect(f, m.visit)
		if err := writeFile(ta.GoFiles[i], m.apply()); err != nil {
			return err
		}
	}
	if err := writeFile("unit_mutants.go", fmt.Appendf(nil, runtimeSource, ta.Name, len(ta.mutations)+1)); err != nil {
		return err
	}
	text, err := json.Marshal(map[string]any{"Replace": overlay})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(ta.workDir, "overlay.json"), text, 0o644)
}

// build builds the instrumented tests.
func (ta *target) build() error {
	ta.binary = filepath.Join(ta.workDir, "tests")
	build := exec.Command("go", "test", "-c", "-vet=off", "-overlay", filepath.Join(ta.workDir, "overlay.json"), "-o", ta.binary, ta.ImportPath)
	build.Stderr = os.Stderr
	if err := build.Run(); err != nil {
		return fmt.Errorf("build the instrumented tests: %w", err)
	}
	binary, err := os.ReadFile(ta.binary)
	if err != nil {
		return err
	}
	ta.binaryHash = fmt.Sprintf("%x", sha256.Sum256(binary))[:12]
	if bytes.Contains(binary, []byte("rapid.nofailfile")) {
		ta.flags = []string{"-rapid.nofailfile"} // else each failure would leave a file in the package's testdata
	}
	return nil
}

func (ta *target) verdictFile() string { return filepath.Join(ta.workDir, "verdicts.txt") }

// cacheKey returns the hash for which a verdict is valid. A kill stands until the code changes, as
// tests are rarely removed. A survivor is retried when the tests change.
func (ta *target) cacheKey(verdict string) string {
	switch {
	case verdict == killed:
		return ta.sourceHash
	case ta.full:
		return ta.binaryHash + "-full"
	}
	return ta.binaryHash
}

// readVerdicts loads the results of earlier runs.
func (ta *target) readVerdicts() error {
	f, err := os.Open(ta.verdictFile())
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
			continue // truncated
		}
		ta.undetected[fields[2]] = fields[0] != killed
		if fields[1] == ta.cacheKey(fields[0]) {
			ta.verdicts[fields[2]] = fields[0]
		}
	}
	return lines.Err()
}

// priority returns 1 for a mutation that was undetected last time, else 0.
func (ta *target) priority(i int) int {
	if ta.undetected[ta.mutations[i].String()] {
		return 1
	}
	return 0
}

// test is the coverage and cost of an unmutated test.
type test struct {
	name    string
	reached []byte // by mutation number: 1 if the test executes it
	cost    time.Duration
}

// profileTests runs each test alone, without mutations, and returns the tests, cheapest first.
func (ta *target) profileTests() (all []test, err error) {
	list := exec.Command(ta.binary, "-test.list", ".")
	list.Dir = ta.Dir
	names, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list the tests: %w", err)
	}
	coverageFile := filepath.Join(ta.workDir, "reached")
	for _, name := range strings.Fields(string(names)) {
		if strings.HasPrefix(name, "Benchmark") {
			continue
		}
		t := test{name: name}
		if err := os.WriteFile(coverageFile, make([]byte, len(ta.mutations)+1), 0o644); err != nil {
			return nil, err
		}
		passed, cost, err := ta.runTests(0, coverageFile, []string{name}, 10*time.Minute)
		if err != nil {
			return nil, err
		}
		if !passed {
			return nil, fmt.Errorf("%s fails without a mutation", name)
		}
		t.reached, err = os.ReadFile(coverageFile)
		if err != nil {
			return nil, err
		}
		t.cost = cost
		all = append(all, t)
	}
	slices.SortStableFunc(all, func(a, b test) int { return cmp.Compare(a.cost, b.cost) })
	return all, nil
}

// maxBatchCost limits the CPU time of the tests that share a process.
const maxBatchCost = 500 * time.Millisecond

// testMutation runs the tests that reach a mutation, cheapest first, until one fails.
func (ta *target) testMutation(m *mutation, tests []test) (verdict string, err error) {
	verdict = unreached
	for len(tests) > 0 {
		var names []string
		var cost time.Duration
		for len(tests) > 0 && (len(names) == 0 || cost+tests[0].cost < maxBatchCost) {
			if tests[0].reached[m.number] != 0 {
				names, cost = append(names, tests[0].name), cost+tests[0].cost
			}
			tests = tests[1:]
		}
		if len(names) == 0 {
			break
		}
		passed, _, err := ta.runTests(m.number, "", names, cost)
		if err != nil || !passed {
			return killed, err
		}
		verdict = survived
	}
	return verdict, nil
}

// runTests runs tests with a mutation enabled, or none if number is 0. They also fail if they take
// far more than cost. It is measured in CPU time, as the machine may be busy.
func (ta *target) runTests(number int, coverageFile string, names []string, cost time.Duration) (passed bool, cpuTime time.Duration, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute) // for deadlocks
	defer cancel()
	// A mutation may cause an endless loop, so limit CPU time and memory.
	limits := fmt.Sprintf("ulimit -t %d && ulimit -v %d && exec \"$@\"", 2+int(5*cost.Seconds()), 6<<20)
	args := append([]string{"-c", limits, "sh", ta.binary, fmt.Sprintf("-test.short=%v", !ta.full), "-test.failfast", "-test.run", "^(" + strings.Join(names, "|") + ")$"}, ta.flags...)
	cmd := exec.CommandContext(ctx, "sh", args...)
	cmd.Dir = ta.Dir
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400", fmt.Sprintf("UNIT_MUTANT=%d", number), "UNIT_REACHED="+coverageFile)
	err = cmd.Run()
	if exitErr := new(exec.ExitError); err != nil && !errors.As(err, &exitErr) {
		return false, 0, err
	}
	return err == nil, cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

// report prints the totals, and the undetected mutations.
func (ta *target) report() {
	count := map[string]int{}
	for i := range ta.mutations {
		count[ta.verdicts[ta.mutations[i].String()]]++
	}
	fmt.Printf("%s: %d mutations: %d killed, %d survived, %d not covered, %d not tested yet\n",
		ta.ImportPath, len(ta.mutations), count[killed], count[survived], count[unreached], count[""])
	for _, name := range slices.Sorted(maps.Keys(ta.verdicts)) {
		if v := ta.verdicts[name]; v != killed {
			fmt.Printf("  %-9s %s\n", v, name)
		}
	}
}
