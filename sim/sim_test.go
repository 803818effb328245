package sim_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/shrink"
)

var (
	seedFlag  = flag.Uint64("seed", 0, "run this seed only, and print its line; with go test's -trace, write a line for each event to that file")
	planFlag  = flag.String("plan", "", "run what the plan in this file tells, and print its line; a relative path begins in ./sim")
	storyFlag = flag.String("story", "", "with -seed: write all that happens, for a person, to this file; a relative path begins in ./sim")

	kindFlag = flag.String("kind", "", "with -seed: a focused run of this kind: "+
		strings.Join(setup.Kinds, ", "))
	timelineFlag = flag.Bool("timeline", false, "with -seed or -plan: print an overview of the run")
	overrides    setup.Overrides
)

// TestMain runs one seed and prints one line if -seed is given, else the tests.
func TestMain(m *testing.M) {
	if os.Getenv(asWorker) != "" {
		work()
		return
	}
	overrides.Define(flag.CommandLine)
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "seed" })
	if flag.NArg() > 0 {
		fmt.Printf("unexpected argument %q; to run one seed, use -seed=N\n", flag.Arg(0))
		os.Exit(2)
	}
	if !overrides.IsZero() && (!given || *planFlag != "") {
		fmt.Println("-members, -faults, -duration and -clients change a seed's run: " +
			"use them with -seed=N, and without -plan")
		os.Exit(2)
	}
	if err := overrides.Check(*kindFlag); err != nil {
		fmt.Println(err)
		os.Exit(2)
	}
	if !given && *planFlag == "" {
		if *timelineFlag || *storyFlag != "" {
			fmt.Println("-timeline and -story describe one run: add -seed=N or -plan=FILE")
			os.Exit(2)
		}
		os.Exit(m.Run())
	}
	if err := runOne(*seedFlag, traceFile()); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// traceFile is what -trace names. The go command takes that flag for itself, for a trace of the runtime; without m.Run there is none, and
// the file is ours.
func traceFile() string {
	f, dir := flag.Lookup("test.trace"), flag.Lookup("test.outputdir")
	if f == nil || f.Value.String() == "" {
		return ""
	}
	if dir == nil || filepath.IsAbs(f.Value.String()) {
		return f.Value.String()
	}
	return filepath.Join(dir.Value.String(), f.Value.String())
}

// printLine prints the line of a seed that is ok. "go test ./sim" throws away what a package prints that passes, unless it has -v; but the
// line is what the caller has asked for, so where there is a way it goes to the go command's own output.
func printLine(line string) {
	if !testing.Verbose() {
		if out := commandOutput(); out != nil {
			defer out.Close()
			fmt.Fprintln(out, line)
			return
		}
	}
	fmt.Println(line)
}

func runOne(seed uint64, trace string) error {
	o := sim.Options{Seed: seed, Kind: *kindFlag, Timeline: *timelineFlag, Overrides: overrides}
	var err error
	if *planFlag != "" {
		if o.Plan, err = sim.ReadPlanFile(*planFlag); err != nil {
			return err
		}
	}
	paths := []string{trace, *storyFlag}
	for i, to := range []*io.Writer{&o.Trace, &o.Story} {
		if paths[i] == "" {
			continue
		}
		file, err := os.Create(paths[i])
		if err != nil {
			return err
		}
		defer file.Close()
		*to = file
	}
	r := sim.Simulate(o)
	if r.Failure == nil {
		for _, warning := range r.Warnings {
			printLine("warning: " + warning)
		}
		printLine(r.Timeline + r.Line())
		return nil
	}
	if r.Timeline != "" {
		return errors.New(r.Timeline + r.Line())
	}
	fmt.Println(r.Line())
	if o.Plan == nil && o.Trace == nil && o.Story == nil {
		r = shrunk(r)
	}
	return fmt.Errorf("%s", sim.Explain(r, inDir(os.TempDir())))
}

// shrinkRuns bounds the minimization of a seed's failure. detcd-sim shrink tries more, on all CPUs.
const shrinkRuns = 300

// shrunk returns a small run that fails as another one; that one itself if there is none.
func shrunk(r sim.Result) sim.Result {
	o := sim.Options{Seed: r.Seed, Kind: r.Kind, Overrides: r.Overrides}
	small, err := shrink.Bounded(o, shrinkRuns, nil, func() bool { return false })
	if err == nil {
		small.Path = filepath.Join(os.TempDir(), fmt.Sprintf("detcd-seed-%d.plan", r.Seed))
		err = os.WriteFile(small.Path, []byte(small.String()), 0o644)
	}
	if err != nil {
		fmt.Println("the failure could not be minimized:", err)
		return r
	}
	fmt.Printf("minimized plan saved to %s: %s\n", small.Path, shrink.Size(small))
	return sim.Simulate(sim.Options{Plan: small})
}

func inDir(dir string) func(string) (string, io.WriteCloser, error) {
	return func(name string) (string, io.WriteCloser, error) {
		path := filepath.Join(dir, name)
		f, err := os.Create(path)
		return path, f, err
	}
}

// seeds are what every change is held against. Together they reach every kind of fault. Some are
// here for what they have: leases that outlive their leaders (19, 21, 50), a member that lost its
// disk and is let in again (80000089), votes that are lost (72). None is here for a bug that it once
// showed: a seed shows something else as soon as the workload changes. Such a bug, and what few
// seeds reach, has a plan in testdata/plans, or a test.
var seeds = []uint64{1, 2, 3, 4, 5, 7, 8, 9, 10, 13, 16, 19, 21, 22, 23, 25, 26, 27, 28, 29, 32, 34,
	37, 39, 42, 50, 52, 53, 55, 57, 58, 72, 76, 80000089, 110, 146, 243, 3092, 4091,
	51, 69, 86, 91, 100, // users and roles
	11, 31, 36, 44, // calls go as bytes
	41, 102, // members keep the past
	6, 12, 63, 73, // members reach each other by addresses
}

// firstRuns returns the runs of a kind with the seeds 1 to n.
func firstRuns(kind string, n int) (runs []sim.Options) {
	for seed := range uint64(n) {
		runs = append(runs, sim.Options{Seed: seed + 1, Kind: kind})
	}
	return runs
}

// These are the quick tier's seeds, of every kind of run. Each checks all invariants.
func TestSimulate_SeedsAreLinearizable(t *testing.T) {
	runs := firstRuns("", 4)
	for _, kind := range setup.Kinds {
		runs = append(runs, firstRuns(kind, 2)...)
	}
	var sum sim.Totals
	if simulateAll(t, runs, &sum); sum.Counts.PorcupineChecked == 0 {
		t.Error("no request was checked for linearizability")
	}
}

func TestSimulate_SeedsWithUnusualSizes(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	var runs []sim.Options
	for _, c := range []struct {
		seed    uint64
		members int
	}{{59, 2}, {184, 4}, {88, 7}, {104, 9}} {
		for _, kind := range []string{"", setup.KindMembership} {
			s, err := setup.Overrides{}.Draw(c.seed, kind, nil)
			if err != nil || s.Members != c.members {
				t.Errorf("seed %d, kind %q: %d members, error %v", c.seed, kind, s.Members, err)
			}
			runs = append(runs, sim.Options{Seed: c.seed, Kind: kind})
		}
	}
	simulateAll(t, runs, new(sim.Totals))
}

func TestShortLiveness(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	simulateAll(t, firstRuns(setup.KindLiveness, 150), new(sim.Totals))
}

// The plans in testdata/plans once showed a bug, or reach something that seeds seldom do.
func TestSimulate_SeedsKeepAllInvariantsAndReachEverything(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	var runs []sim.Options
	for _, seed := range seeds {
		runs = append(runs, sim.Options{Seed: seed})
	}
	for _, kind := range setup.Kinds[1:] { // TestShortLiveness has the first
		runs = append(runs, firstRuns(kind, 30)...)
	}
	var sum sim.Totals
	simulateAll(t, runs, &sum)
	files, err := filepath.Glob("testdata/*/*.plan")
	if err != nil || len(files) == 0 {
		t.Fatal("there are no plans", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			p, err := sim.ReadPlanFile(file)
			if err != nil {
				t.Fatal(err)
			}
			sim.ExpectMarks(t, file)
			judge(t, sim.Simulate(sim.Options{Plan: p}), &sum)
		})
	}
	for _, want := range []struct {
		what string
		n    uint64
	}{
		{"crashes", sum.World.Crashes}, {"losses of power", sum.World.PowerLosses}, {"pauses", sum.World.Pauses},
		{"crashes in the middle of disk work", sum.World.CrashedInDiskWork}, {"torn writes", sum.World.TornWrites},
		{"lost writes", sum.World.LostWrites}, {"undone names", sum.World.UndoneNames}, {"full disks", sum.World.DiskFull},
		{"looks at files of values under load", sum.Counts.SpaceChecks},
		{"failed syncs", sum.World.FailedSyncs}, {"lost messages", sum.World.Lost}, {"repeated messages", sum.World.Repeated},
		{"calls that share a turn", sum.World.JoinedTurns},
		{"partitions", sum.Counts.Partitions}, {"graceful stops", sum.Counts.Stops},
		{"starts refused for damage after a loss of power at rest", sum.Counts.AtRest},
		{"starts in spite of damage, with nothing lost", sum.Counts.StartedDespiteDamage},
		{"followers sent old entries of the log", sum.Counts.LogsSent},
		{"members away under load", sum.Counts.Lags}, {"members away under load that needed a snapshot", sum.Counts.LagSnapshots},
		{"changes of leader", sum.Counts.Leaders}, {"unknown outcomes", sum.Counts.Unknown}, {"refused requests", sum.Counts.Refused},
		{"requests judged", sum.Counts.PorcupineChecked}, {"events told to watchers", sum.Counts.WatchEvents},
		{"renewals of leases", sum.Counts.Renewed},
		{"calls as bytes", sum.Counts.HTTP2Calls}, {"calls whose connection was lost", sum.Counts.HTTP2CallsLost},
		{"streams as bytes", sum.Counts.ByteStreams}, {"connections that members have ended in good order", sum.Counts.GoAways},
		{"late first starts", sum.Counts.Late}, {"lost disks", sum.Counts.Wiped}, {"members refused for an empty disk", sum.Counts.WipedRefused},
		{"members that began anew", sum.Counts.WipedAdmitted},
		{"responses with several revisions", sum.Counts.Packs}, {"fragments with several revisions", sum.Counts.PackFragments},
		{"watches that a compaction overtook in the midst", sum.Counts.WatchesCompactedInCatchUp},
		{"bits that flipped on disks", sum.Counts.BitFlips}, {"sectors that could not be read", sum.Counts.Unreadable},
		{"writes that missed their place", sum.World.Misdirected}, {"defects met by running members", sum.World.DefectsMet},
		{"starts refused for defects", sum.Counts.DefectsRefused}, {"messages with flipped bits", sum.World.Garbled},
		{"messages that came long after, or to another member", sum.World.Strays},
		{"floods", sum.Counts.Floods}, {"leaders killed without faults", sum.Counts.Failovers},
		{"sequels", sum.Counts.Successors},
		{"moves", sum.Counts.Migrations},
		{"second histories", sum.Counts.SecondHistories},
		{"clusters that went on from their last member", sum.Counts.LastMemberRecoveries}, {"point-in-time recoveries", sum.Counts.PointInTimeRecoveries},
		{"states that were saved from a damaged log", sum.Counts.Salvaged},
		{"ranges in several chunks", sum.Counts.Chunks}, {"backups", sum.Counts.Backups}, {"alarms", sum.Counts.Alarms}, {"alarms for corruption", sum.Counts.CorruptAlarms}, {"fault-free seconds", sum.Counts.FaultFree}, {"locks", sum.Counts.Locked}, {"elections won", sum.Counts.Elected},
	} {
		if want.n == 0 {
			t.Errorf("no seed had any %s: a part of the simulator has stopped doing its work", want.what)
		}
	}
	for _, name := range sum.NeverInjected() {
		t.Errorf("no seed had any fault of the kind %q", name)
	}
	const fewest = 8
	for _, kind := range []string{"Put", "Range", "DeleteRange", "Txn", "LeaseGrant", "LeaseKeepAlive", "WatchCreate"} {
		if n := sum.Counts.Access[kind]; n == nil || n.Allowed < fewest || n.Refused < fewest {
			t.Errorf("too few calls of the kind %s were allowed, or refused, while authentication was on: %v", kind, sum.Counts.Access)
		}
	}
	for _, m := range sum.Marks.Missing(false) {
		t.Errorf("no seed has reached this (%s): %s. If `detcd-sim -marks` says that many seeds reach it, add one of them to the list above; if few do, declare it with mark.Rare; "+
			"if none does any more, something has stopped doing its work", m.Where, m.Name)
	}
}

func TestSimulate_OneSeedGivesOneTrace(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, seed := range []uint64{3, 11} {
		var one, two bytes.Buffer
		a := sim.Simulate(sim.Options{Seed: seed, Trace: &one})
		b := sim.Simulate(sim.Options{Seed: seed, Trace: &two})
		quiet := sim.Simulate(sim.Options{Seed: seed})
		if a.Fingerprint != b.Fingerprint || a.Fingerprint != quiet.Fingerprint {
			t.Errorf("seed %d has fingerprints %016x, %016x and, without a trace, %016x", seed, a.Fingerprint, b.Fingerprint, quiet.Fingerprint)
		}
		if at, x, y, err := sim.FirstDifference(&one, &two); err != nil || at != 0 {
			t.Errorf("seed %d: the traces part in line %d (%v):\n%s\n%s", seed, at, err, x, y)
		}
	}
}

// A story is told on a second run of a seed: it must be the same run.
func TestSimulate_TellingAStoryChangesNothing(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	var story bytes.Buffer
	a, b := sim.Simulate(sim.Options{Seed: 5}), sim.Simulate(sim.Options{Seed: 5, Story: &story})
	if a.Fingerprint != b.Fingerprint || story.Len() == 0 {
		t.Fatalf("with and without a story: fingerprints %016x and %016x, %d bytes told", a.Fingerprint, b.Fingerprint, story.Len())
	}
}

func TestFirstDifference_FindsTheFirstLineThatDiffers(t *testing.T) {
	a := "1 10 timer 1 0 0 aa\n# said\n2 11 timer 1 0 0 bb\n3 12 timer 1 0 0 cc\n"
	b := "1 10 timer 1 0 0 aa\n2 11 timer 1 0 0 bc\n3 12 timer 1 0 0 cd\n"
	at, x, y, err := sim.FirstDifference(bytes.NewBufferString(a), bytes.NewBufferString(b))
	if err != nil || at != 2 || x != "2 11 timer 1 0 0 bb" || y != "2 11 timer 1 0 0 bc" {
		t.Fatalf("got %d, %q, %q, %v", at, x, y, err)
	}
	if at, x, y, _ = sim.FirstDifference(bytes.NewBufferString(a), bytes.NewBufferString(a[:20])); at != 2 || y != "" || x == "" {
		t.Fatalf("where one ends early: got %d, %q, %q", at, x, y)
	}
}
