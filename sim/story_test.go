package sim

import (
	"crypto/rand"
	"regexp"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
)

// TestStories holds what a failure looks like to whoever reads it. The failures are made by hand, in a cluster of scripts (see TestScripts), so that
// no change of the seeds changes them. Beside the commands of scripts there are:
//
//	mistell op=N like=M  the history is changed: op N was given the answer of op M
//	mistell watch        the last watch is changed: its last response but one did not come
//	panic                a member panics
//	blame                a check fails with the words in the lines that follow
//	kill m1              it crashes, and the story says so, as with a fault
//	stuck                the members have to agree, and can't
//	tells leases         what members have believed of leases' times since the cluster began
//	tells watches        what they have done for watches
//	story                the invariants are checked, and the failure is told. Times are cut to tenths of seconds.
//
// After a change that is meant: go test ./sim -run TestStories -rewrite
func TestStories(t *testing.T) {
	reader := rand.Reader
	defer func() { rand.Reader = reader }()
	datadriven.Walk(t, "testdata/stories", func(t *testing.T, path string) {
		s := &script{}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.t = t
			switch d.Cmd {
			case "mistell":
				s.mistell(d)
				return "ok"
			case "panic":
				s.r.Guarded(func() {
					s.r.Replicas[0].Host.Do(0, world.Fault, func() { panic("something that can't be") })
					s.r.Advance(s.r.World.Now()+1e9, nil)
				})
				return "ok"
			case "blame":
				s.r.Failf("a test", "%s", d.Input)
				return "ok"
			case "kill":
				x, _ := s.r.ReplicaOf(d.CmdArgs[0].Key)
				s.r.Story.Say("%s is killed", x.Name)
				x.Crash(false)
				return "ok"
			case "stuck":
				scenario.Recover(s.r, "at the end")
				return "ok"
			case "tells":
				return s.tells(map[string]story.Kind{"leases": story.OfLease, "watches": story.OfServing}[d.CmdArgs[0].Key])
			case "story":
				return s.story()
			}
			return s.block(t, d)
		})
	})
}

// mistell changes what clients were told.
func (s *script) mistell(d *datadriven.TestData) {
	if len(d.CmdArgs) == 1 {
		rec := s.r.Clients.Watches[len(s.r.Clients.Watches)-1]
		rec.Responses = append(rec.Responses[:len(rec.Responses)-2:len(rec.Responses)-2],
			rec.Responses[len(rec.Responses)-1])
		return
	}
	var op, like int
	d.ScanArgs(s.t, "op", &op)
	d.ScanArgs(s.t, "like", &like)
	was, is := &s.r.Clients.History[like], &s.r.Clients.History[op]
	is.Response, is.Index = proto.Clone(was.Response), was.Index
}

// tells returns the lines of a kind that the story has.
func (s *script) tells(kind story.Kind) string {
	var b strings.Builder
	s.r.Story.Finish(s.r.Checks.CommittedLog)
	for _, l := range s.r.Story.Lines {
		if l.Kind == kind {
			b.WriteString(at(l.At) + l.Text + "\n")
		}
	}
	return b.String()
}

// vague leaves out what a story is not about, and what any change of a member would change.
var vague = []struct {
	fine *regexp.Regexp
	text string
}{
	{regexp.MustCompile(`(\d+\.\d)\d{3}s`), "${1}s"},
	{regexp.MustCompile(`writes \d+ bytes at \d+`), "writes some bytes"},
	{regexp.MustCompile(`… \d+ lines`), "… some lines"},
	{regexp.MustCompile(`  story_test.go:\d+`), ""},
	{regexp.MustCompile(`\n\n`), "\n"}, // an empty line would end what datadriven expects
}

// story judges the run and tells its failure.
func (s *script) story() string {
	r := s.r
	if r.Failure == nil {
		r.Guarded(func() { r.Clients.CheckHistory() })
	}
	if r.Failure == nil {
		s.t.Fatal("nothing is wrong")
	}
	told := "the invariant: " + r.Failure.Invariant + "\n" + r.Failure.String() + "\n" + s.reporter.Report()
	s.r = nil
	for _, v := range vague {
		told = v.fine.ReplaceAllString(told, v.text)
	}
	return told
}

func TestReplay_HasWhatTheRunWasMadeWith(t *testing.T) {
	r := Result{Seed: 7, Mixed: true}
	if got := r.Replay(); !strings.HasSuffix(got, "./cmd/detcd-sim -seed=7 -mixed") {
		t.Errorf("the command is %q", got)
	}
}

func TestReplay_OfAnInstalledProgramNeedsNoClone(t *testing.T) {
	installedAs = "detcd-sim"
	defer func() { installedAs = "" }()
	r := Result{Seed: 7}
	if r.Replay() != "detcd-sim -seed=7" || !strings.HasPrefix(r.command("debug"), "go run ") {
		t.Errorf("the commands are %q and %q", r.Replay(), r.command("debug"))
	}
}

func TestNamed_PutsNamesInThePlaceOfIDs(t *testing.T) {
	r := scenario.New(setup.Setup{Members: 3, Drift: make([]int64, 3)}, nil, false)
	id := uint64(r.Replicas[1].Peer.ID)
	v := observed.NewViolation("x", nil, "member %x says that %x leads, %d", id, id, id)
	if got := r.Named(v.Message); got != "m1 says that m1 leads, m1" {
		t.Errorf("got %q", got)
	}
}
