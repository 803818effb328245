package sim

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/setup"
)

// What a seed draws before a run must come back from the plan's text.
func TestPlan_SaysTheWholeSetup(t *testing.T) {
	for seed := uint64(1); seed <= 500; seed++ {
		c := setup.Draw(seed, fault.Rates())
		p, err := ReadPlan(strings.NewReader((&plan.Plan{Set: c.Fields()}).String()))
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		got, err := p.Setup()
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		got.Faults, got.Scaled = c.Faults, c.Scaled
		if !reflect.DeepEqual(got, c) {
			t.Fatalf("seed %d: got %+v, want %+v", seed, got, c)
		}
	}
}

// Who follows what a run has noted of its choices gets the same run: the same requests, faults and
// messages. A few things have no name in a plan yet, such as which client comes to a learner. So a
// seed may differ now and then, but never most of them.
func TestPlan_GivesTheRunOfItsSeed(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, kind := range append([]string{setup.KindWhole}, setup.Kinds...) {
		t.Run(kind, func(t *testing.T) { replayFromPlans(t, kind) })
	}
}

func replayFromPlans(t *testing.T, kind string) {
	seeds, same := []uint64{1, 4, 6, 7, 10, 11}, 0
	for _, seed := range seeds {
		was := Simulate(Options{Seed: seed, Kind: kind, RecordPlan: true})
		text := was.RecordedPlan.String()
		p, err := ReadPlan(strings.NewReader(text))
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if again := p.String(); again != text {
			t.Fatalf("seed %d: the plan's text changes as it is read", seed)
		}
		is := Simulate(Options{Plan: p})
		if is.Ops == was.Ops && is.Counts.Answered == was.Counts.Answered &&
			is.World.Messages == was.World.Messages && is.Counts.Injected.String() == was.Counts.Injected.String() {
			same++
			continue
		}
		t.Logf("seed %d:\nits run   %s %v\nthe plan's %s %v",
			seed, was.Line(), was.Counts.Injected, is.Line(), is.Counts.Injected)
	}
	if same <= len(seeds)/2 {
		t.Errorf("only %d of %d plans give the run of their seed", same, len(seeds))
	}
}

func TestReadPlan_NamesTheLineThatIsWrong(t *testing.T) {
	for text, want := range map[string]string{
		"set Members 3\nset Nobody 1":               "no field \"Nobody\"",
		"with whom":                                 "line 1 of the plan: a run has no part \"whom\"",
		"1s crash\n2s earthquake who=m1":            "line 2 of the plan: there is no fault \"earthquake\"",
		"crash m1":                                  "line 1 of the plan: a line begins with set, with or a time",
		"1s client who=0 at=m1":                     "a client needs a request",
		"1s client who=0 at=m1 Wish key:\"a\"":      "there is no request Wish",
		"1s client who=0 PutRequest colour:\"red\"": "unknown field",
		"set Node.TickInterval soon":                "Node.TickInterval",

		"set Floods true\nset Node.MaxPendingRequests 1000": "a flood brings its own bounds",

		"1s client on=m1 PutRequest":      `a client has no word "on": use who, at`,
		"1s client back=soon PutRequest":  "back: time: invalid duration",
		"1s client who=m1 PutRequest":     "who=m1 is no client",
		"1s client behind=x RangeRequest": "behind= needs a number",
		"1s client echo=true PutRequest":  "echo takes no value",
		"1s crash who=m1 who=m2":          "given twice",
		"1s crash who=":                   "needs a value",
		"-1s crash":                       "a line begins with",
		"\ufeffwith nothing\r\n":          "a run has no part",

		"# a comment\rwith nothing": "a run has no part",
	} {
		if _, err := ReadPlan(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

// Each field that seeds draw works without the others. Else shrinking, which drops them one by one,
// would end with a failure of its own.
func TestPlan_SetsOneFieldOnly(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	tried := map[string]bool{}
	for seed := range uint64(300) {
		c := setup.Draw(seed+1, fault.Rates())
		for _, line := range c.Fields() {
			path, _, _ := strings.Cut(line, " ")
			if tried[path] {
				continue
			}
			tried[path] = true
			if r := Simulate(Options{Plan: &plan.Plan{Set: []string{line}}}); r.Failure != nil {
				t.Errorf("set %s: it violates the invariant %s", line, r.Failure.Invariant)
			}
		}
	}
}

func TestPlan_AnEmptyFileIsRefused(t *testing.T) {
	if _, err := ReadPlanFile(os.DevNull); err == nil || !strings.Contains(err.Error(), "is empty") {
		t.Errorf("got %v", err)
	}
}

func TestPlan_AFloodBringsItsBounds(t *testing.T) {
	p, err := ReadPlan(strings.NewReader("set Floods true\nwith flood"))
	if err != nil {
		t.Fatal(err)
	}
	if r := Simulate(Options{Plan: p}); r.Failure != nil || r.Counts.Floods != 1 {
		t.Errorf("%d floods: %v", r.Counts.Floods, r.Failure)
	}
}

// A plan tells the calls of all services.
func TestPlan_LeasesLocksElectionsAndWatches(t *testing.T) {
	p, err := ReadPlan(strings.NewReader(`
		set FaultPhase 8s
		2s client who=0 held LeaseGrantRequest ID:7 TTL:5
		3s client who=0 LeaseKeepAliveRequest ID:7
		3s client who=0 at=m1 LockRequest name:"k/lock" lease:7
		3s client who=0 at=m2 CampaignRequest name:"e/leader" lease:7 value:"x"
		3.5s client who=w0 at=m1 watch=a WatchCreateRequest key:"a"
		4s client who=1 PutRequest key:"a" value:"1"
		4.5s client who=w0 watch=a WatchCancelRequest
		5s client who=1 PutRequest key:"a" value:"2"
		5s client who=w0 watch=b behind=0 WatchCreateRequest key:"a"
		5.5s client who=0 ProclaimRequest leader:{key:"e/leader/7" lease:7} value:"y"
		6s client who=0 ResignRequest leader:{key:"e/leader/7" lease:7}
		6s client who=0 UnlockRequest key:"k/lock/7"
		7s client who=0 LeaseRevokeRequest ID:7
	`))
	if err != nil {
		t.Fatal(err)
	}
	r := Simulate(Options{Plan: p})
	if r.Failure != nil {
		t.Fatal(r.Failure)
	}
	if c := &r.Counts; c.Renewed != 1 || c.Locked != 1 || c.Elected != 1 || c.WatchEvents != 3 {
		t.Errorf("%d renewals, %d locks, %d elections won, %d events told", c.Renewed, c.Locked, c.Elected, c.WatchEvents)
	}
}

// The downgrade that a plan leaves enabled is ended with the fault phase, so that the run can go
// on.
func TestPlan_DowngradesAndDefragmentations(t *testing.T) {
	p, err := ReadPlan(strings.NewReader(`
		set FaultPhase 8s
		4s client who=operator at=m1 DowngradeRequest action:ENABLE version:"3.6"
		5s client who=operator at=m2 DowngradeRequest action:ENABLE version:"3.6"
		6s client who=operator at=m2 DefragmentRequest
	`))
	if err != nil {
		t.Fatal(err)
	}
	var story strings.Builder
	r := Simulate(Options{Plan: p, Story: &story})
	if r.Failure != nil {
		t.Fatal(r.Failure)
	}
	if r.Counts.Defragmented != 1 ||
		!strings.Contains(strings.ToLower(story.String()), "downgrade") {
		t.Errorf("%d members were defragmented in this run:\n%s", r.Counts.Defragmented, &story)
	}
}

// A plan written by hand: what it does not name is plain.
func TestPlan_WrittenByHand(t *testing.T) {
	p, err := ReadPlan(strings.NewReader(`
		# The leader loses its power right after a put, and another member is asked.
		set FaultPhase 20s
		3s client who=0 at=m0 PutRequest key:"a" value:"1"
		3.002s crash power
		12s client who=0 at=m1 RangeRequest key:"a"
	`))
	if err != nil {
		t.Fatal(err)
	}
	r := Simulate(Options{Plan: p})
	if r.Failure != nil {
		t.Fatal(r.Failure)
	}
	if r.Counts.Injected["crash"] != 1 || r.World.PowerLosses != 1 || r.Ops < 2 {
		t.Errorf("%d operations, %v, %d losses of power", r.Ops, r.Counts.Injected, r.World.PowerLosses)
	}
	if slices.Contains(p.With, "calm") || r.Simulated > 2*time.Minute {
		t.Errorf("it takes %v", r.Simulated)
	}
}

func TestPlan_TellsChangesOfTheMembers(t *testing.T) {
	p, err := ReadPlan(strings.NewReader(`set Publishing true
set FaultPhase 30s
10s client who=steward at=m1 MemberAddRequest peerURLs:"http://new:2380" isLearner:true
22s client who=steward at=m1 added=0 MemberPromoteRequest
24s client who=steward at=m0 member=m2 MemberRemoveRequest
`))
	if err != nil {
		t.Fatal(err)
	}
	r := Simulate(Options{Plan: p})
	if c := r.Counts; r.Failure != nil || c.Changes != 3 || c.Added != 1 || c.Removed != 1 {
		t.Errorf("%d changes, %d added, %d removed: %v", c.Changes, c.Added, c.Removed, r.Failure)
	}
}

func simulateText(t *testing.T, text string) Result {
	t.Helper()
	p, err := ReadPlan(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return Simulate(Options{Plan: p})
}

func TestPlan_RunsToItsLastEvent(t *testing.T) {
	const events = "never hurry\n20s pause who=m1 for=9s\n40s client PutRequest key:\"a\"\n"
	idle := simulateText(t, "set FaultPhase 41s")
	for _, settings := range []string{"", "set FaultPhase 5s\n"} {
		r := simulateText(t, settings+events)
		if r.Failure != nil || r.World.Pauses != 1 || r.Ops != idle.Ops+1 || len(r.Warnings) > 0 ||
			r.Counts.FaultMillis != 41_000 {
			t.Errorf("%q: %s after %d ms of faults: %q",
				settings, r.Line(), r.Counts.FaultMillis, r.Warnings)
		}
	}
}

func TestPlan_NoWordIsIgnored(t *testing.T) {
	for line, want := range map[string]string{
		"3s partition who=m0 for=5s":         `"who" has no effect with the line's other words`,
		"3s partition side.m0 side.m7":       "there is no member m7",
		"3s crash who=m9":                    "there is no member m9: use m0 to m2",
		"3s crash whom=m2":                   `does not use the word "whom". Here it takes power, `,
		"3s crash power=maybe":               "power: ",
		`3s client at=m3 PutRequest key:"a"`: "there is no member m3",
	} {
		r := simulateText(t, line)
		if f := r.Failure; f == nil || f.Invariant != plan.Invariant ||
			!strings.Contains(f.Message, want) {
			t.Errorf("%s: got %v, want %q", line, f, want)
		}
	}
}

// The shrinker saves the followed plan, which must be valid once the bug is fixed.
func TestPlan_TheFollowedPlanGivesTheSameRun(t *testing.T) {
	r := simulateText(t, "3s crash who=m4 whom=m2\n6s partition who=m0 side.m1 side.m5\n")
	const want = "3s crash who=m1\n6s partition side.m1\n"
	again := Simulate(Options{Plan: r.FollowedPlan})
	if got := r.FollowedPlan.String(); got != want || again.Failure != nil ||
		again.Fingerprint != r.Fingerprint {
		t.Errorf("%s\n%s\n%s", got, r.Line(), again.Line())
	}
}

func TestPlan_AFaultThatDidNothingIsReported(t *testing.T) {
	for text, want := range map[string]string{
		"3s partition for=5s":    "3s partition for=5s: the fault did nothing: it had no target",
		"set Members 1\n3s wipe": "3s wipe: the fault did nothing: the fault phase had ended, or the",
	} {
		r := simulateText(t, text)
		if r.Failure != nil || len(r.Warnings) != 1 || !strings.HasPrefix(r.Warnings[0], want) {
			t.Errorf("%q: %s with the warnings %q", text, r.Line(), r.Warnings)
		}
	}
}

func TestPlan_ARequestThatWasNotSentIsReported(t *testing.T) {
	r := simulateText(t, "3s client lost-back PutRequest key:\"a\"\n4s client PutRequest key:\"b\"")
	if r.Failure != nil || len(r.Warnings) != 1 ||
		!strings.Contains(r.Warnings[0], `key:"b": the request was not sent`) {
		t.Errorf("%s with the warnings %q", r.Line(), r.Warnings)
	}
}

func TestPlan_OfTheManual(t *testing.T) {
	page, err := os.ReadFile("../docs/testing.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "```plan\n")
	text, _, _ = strings.Cut(text, "```")
	r := simulateText(t, text)
	if r.Failure != nil || len(r.Warnings) > 0 || r.Members != 5 || r.Counts.Partitions != 2 ||
		r.World.PowerLosses != 1 || r.Counts.Unknown+r.Counts.Refused == 0 {
		t.Errorf("%s: %v, warnings %q", r.Line(), r.Failure, r.Warnings)
	}
}

// A failed run heals its faults at the instant of the failure, which must not hide them.
func TestExplain_ListsTheFaultsAtTheFailure(t *testing.T) {
	p, err := ReadPlan(strings.NewReader(
		"set FaultPhase 10s\n3s pause who=m1 for=1m\n5s crash who=nobody\n"))
	if err != nil {
		t.Fatal(err)
	}
	report := Explain(Simulate(Options{Plan: p}), nil)
	const want = "active faults, and since when:\n  3.0000s  m1 is paused\n"
	if !strings.Contains(report, want) {
		t.Errorf("the report lacks %q:\n%s", want, report)
	}
}

func TestPlan_RefusesABadThreshold(t *testing.T) {
	for threshold, want := range map[string]string{
		"window.quantum=2048": "",
		"window.quantum=1":    "needs a number of at least 1024",
		"window.quota=1":      `no threshold is named "window.quota"`,
	} {
		p, err := ReadPlan(strings.NewReader("set Thresholds " + threshold + "\n"))
		if err != nil {
			t.Fatal(err)
		}
		f := Simulate(Options{Plan: p}).Failure
		if (f == nil) != (want == "") || f != nil && !strings.Contains(f.Message, want) {
			t.Errorf("%s fails with %v, want %q", threshold, f, want)
		}
	}
	for _, threshold := range mark.Thresholds() {
		if threshold.Get() != threshold.Production {
			t.Errorf("%s is %d after the runs", threshold.Name, threshold.Get())
		}
	}
}
