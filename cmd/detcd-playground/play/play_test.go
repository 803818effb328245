package play

import (
	"flag"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/sim"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/playground"
	"github.com/detcd/detcd/sim/playground/recording"
	"github.com/detcd/detcd/sim/world/prng"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// endings tell the last sentence of a scene with its protection from the one without.
var endings = map[string]string{
	"stale": "bob gets 12", "switch": "there was no election", "overload": "agent is disabled",
	"divergence": "both have 6 orders",
}

// wholeScene is what a run says up to the end of its scene.
func wholeScene(address string) (text string, broken *recording.Violation) {
	a := must(ReadAddress(address))
	a.Moment = must(End(a))
	chunk := must(Record(a, 0))
	return recording.Transcript(chunk), chunk.Verdict.Violation
}

func TestScenes_EndWell(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, s := range Scenes() {
		t.Run(s.Name, func(t *testing.T) {
			text, broken := wholeScene("scene=" + s.Name)
			fails := strings.Contains(text, "Error") && s.Name != "partition" ||
				strings.Contains(text, "not found") || strings.Contains(text, offScriptCaption)
			if fails || !strings.Contains(text, endings[s.Name]) || broken != nil || s.Title == "" {
				t.Errorf("want %q, a title, and no error:\n%s", endings[s.Name], text)
			}
		})
	}
}

// The visitor chooses the seed and the number of members of these.
func TestScenes_FreeOnesFitEveryCluster(t *testing.T) {
	for seed := range 12 {
		for _, scene := range []string{"free", "empty"} {
			const address = "scene=%s&plan=set+Seed+%d%%0Aset+Members+%d&t=8"
			a := must(ReadAddress(fmt.Sprintf(address, scene, seed, 1+2*(seed%4))))
			text := recording.Transcript(must(Record(a, 0)))
			if !strings.Contains(text, "## ") || strings.Contains(text, offScriptCaption) {
				t.Errorf("%s, seed %d:\n%s", scene, seed, text)
			}
		}
	}
}

func TestScene_DoesNotSayWhatAVisitorMadeUntrue(t *testing.T) {
	text, _ := wholeScene("scene=partition&plan=4s+type+you+put+--endpoints=m2+door+open")
	if !strings.Contains(text, "Precondition failed: never --ever apply m.: .*door=open") ||
		!strings.HasSuffix(text, offScriptCaption+"\n") {
		t.Errorf("the scene does not notice that the door is open:\n%s", text)
	}
}

func TestNarrator_SaysOnlyWhatItHasChecked(t *testing.T) {
	const put = `put a 1; `
	for script, said := range map[string]bool{
		put + `given saw "call checked operator" "return ok operator"`: true,
		put + `given saw "return ok operator" "call checked operator"`: false,
		put + `given saw "apply m0: .*put a=1"`:                        true,
		put + `given saw "return o"`:                                   false,
		put + `given never "return ok"`:                                false,
		put + `given never "("`:                                        false,
		put + `recall Once.; given saw "return ok"`:                    false,
		put + `recall Once.; given saw --ever "return ok"`:             true,
		put + put + `given [ $(count "return ok") = 2 ]`:               true,
		`given [ $(of $(leader) Role) = leader ]`:                      true,
		`given of $(leader) Rank`:                                      false,
		`given of alice Ends`:                                          false,
		`given true; say First.`:                                       false,
		`true`:                                                         false,
	} {
		scene := readScene("test", script+"; end So.; echo after\n")
		a := Address{Scene: scene, Plan: &plan.Plan{}, Moment: 4 * time.Second}
		text := recording.Transcript(must(Record(a, 0)))
		filesMissing := strings.HasSuffix(text, offScriptCaption+"\n")
		if strings.Contains(text, "## So.\nafter") != said || filesMissing == said {
			t.Errorf("%s: want it said: %v\n%s", script, said, text)
		}
	}
}

// session is a run at which a test types.
type session struct {
	*Run
	seen int
}

func newSession(t *testing.T, address string) *session {
	s := &session{Run: must(Begin(must(ReadAddress(address)), 0))}
	t.Cleanup(s.Close)
	s.enter("you", "", 4*time.Second)
	return s
}

// enter types lines, and returns what is printed within a time.
func (s *session) enter(terminal, text string, within time.Duration) string {
	for line := range strings.Lines(text) {
		must(0, s.Add(&plan.Plan{Events: []plan.Event{
			{At: s.session.Now(), What: plan.TypeEvent, Terminal: terminal, Typed: strings.TrimSuffix(line, "\n")},
		}}))
	}
	s.Advance(s.session.Now() + within)
	chunk := s.Chunk(s.seen)
	s.seen += len(chunk.Events)
	return recording.Transcript(chunk)
}

// TestScripts runs the files in testdata, each on an empty cluster. A command is the name of a
// terminal. The lines below it are typed there, and 30 seconds pass.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := newSession(t, "scene=empty")
		datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
			return s.enter(d.Cmd, d.Input, 30*time.Second)
		})
	})
}

func TestTour_WorksAsPrinted(t *testing.T) {
	var commands string
	page := string(must(os.ReadFile("../../../docs/quickstart.md")))
	page, _, _ = strings.Cut(page, "\n## Inspect and undo\n") // the console has only etcdctl's commands
	for line := range strings.Lines(page) {
		if command, is := strings.CutPrefix(line, "    "); is {
			commands += command
		}
	}
	printed := newSession(t, "scene=empty").enter("you", commands, time.Minute)
	rest := printed
	for _, want := range []string{
		"127.0.0.1:32379 is healthy", "config/size\n10\n", "m0 is killed", "greeting\nhello again\n", "\ngreen\n",
		"\n\"config/color\" is now \"green\"\n", "\nconfig/by\nme\n", "keepalived with TTL(600)", "revoked",
		"\nI have the lock: nightly-job/", "TOTAL KEYS", "m2 is stopped, and its disk is wiped", "\nhello again\n",
	} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("%q does not come at its place:\n%s", want, printed)
		}
	}
	if strings.Contains(printed, "Error") || strings.Contains(printed, "not found") || rest != "" {
		t.Errorf("something went wrong:\n%s", printed)
	}
}

// monkey draws what somebody might do by hand. It wipes one member at most, as more may lose data.
func monkey(seed uint64, members int) (p plan.Plan) {
	chance, at := prng.New(seed, "monkey"), time.Duration(0)
	member := func() string { return fmt.Sprint("m", chance.Intn(members)) }
	for range 25 {
		fault := playground.ManualFaults()[chance.Intn(len(playground.ManualFaults()))]
		lines := []string{
			"fault " + fault + " " + member(), "fault " + fault + " " + member(), "fault cut " + member() + " " + member(),
			"mend " + member(), "boot " + member(), "mend", "put --endpoints=" + member() + " a b &", "lock a sleep 1 &",
			"del --from-key '' &", "compact 4 &", "kill $(jobs -p)", "watch --prefix --rev=1 '' &", "snapshot save f &",
		}
		line := lines[chance.Intn(len(lines))]
		if strings.HasPrefix(line, "fault wipe") && (members == 1 || line != "fault wipe m1") {
			continue
		}
		at += time.Duration(chance.Intn(5)) * chance.Duration(0, 500*time.Millisecond).Truncate(time.Microsecond)
		p.Events = append(p.Events, plan.Event{At: at, What: plan.TypeEvent, Terminal: "hand", Typed: line})
	}
	last := "mend; sleep 12; endpoint health && echo all is $((1 + 1))"
	p.Events = append(p.Events, plan.Event{At: at + time.Second, What: plan.TypeEvent, Terminal: "you", Typed: last})
	return p
}

// Whatever is done by hand, no invariant is violated and one command heals it. And the page, which
// adds line after line and looks all the time, gets the recording of who has the whole address.
func TestRun_BearsWhatIsDoneByHand(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for seed := range *monkeys {
		members := 1 + 2*int(seed%4)
		a := must(ReadAddress(fmt.Sprintf("scene=free&plan=set+Seed+%d%%0Aset+Members+%d", seed, members)))
		live := must(Begin(a, 0))
		a.Plan.Events = monkey(seed, members).Events
		for _, e := range a.Plan.Events {
			live.Advance(e.At)
			live.Chunk(0)
			must(0, live.Add(must(sim.ReadPlan(strings.NewReader(e.String())))))
			a.Moment = e.At + 16*time.Second
		}
		live.Advance(a.Moment)
		got, whole := live.Chunk(0), must(Record(a, 0))
		live.Close()
		if text := recording.Transcript(whole); whole.Verdict.Violation != nil || !strings.Contains(text, "all is 2") {
			t.Errorf("%s\n%s", a.Plan, text[max(0, len(text)-1500):])
		}
		if got.Fingerprint != whole.Fingerprint || !reflect.DeepEqual(got.Events, whole.Events) {
			t.Errorf("seed %d: line by line it is another run", seed)
		}
	}
}

var monkeys = flag.Uint64("monkeys", 12, "how many runs have something drawn that is done by hand")

func TestAddress_SaysWhatIsWrong(t *testing.T) {
	for address, want := range map[string]string{
		"https://example.com/#scene=none&end": `unknown scene "none"`,
		"t=soon":                              "invalid time",
		"plan=%zz":                            "copy it again",
		"plan=set+Members+9":                  "use 1 to 7",
		"plan=set+Members+99999999999":        "1 to 64 members",
		"plan=set+Node.TickInterval+0s":       "only Seed and Members",
		"plan=1s+crash":                       "only input to the terminals",
		"plan=1s+type+story+echo":             "only input to the terminals",
		"plan=-1s+type+you+echo":              "a line begins with set, with or a time",
		"scene=switch&without=protection":     "apply [651]",
	} {
		a, err := ReadAddress(address)
		if err == nil {
			_, err = Record(a, 0)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", address, err, want)
		}
	}
}

func TestAddress_RefusesEveryCutOfALink(t *testing.T) {
	const link = "https://example.com/#scene=free&plan=4s+type+hand+fault+crash+m0%0A" +
		"6s+type+you+put+balance+1000000+%26end&t=8.250000&end"
	if a := must(ReadAddress(link)); len(a.Plan.Events) != 2 || a.Moment != 8250*time.Millisecond {
		t.Fatalf("the whole link gives %v at %v", a.Plan, a.Moment)
	}
	for end := 1; end < len(link); end++ {
		_, err := ReadAddress(link[:end])
		if err == nil || strings.Contains(link[:end], "#") && err != errIncompleteLink {
			t.Errorf("%s: got %v", link[:end], err)
		}
	}
}
