package show

import (
	"strings"
	"testing"

	"github.com/mattn/go-runewidth"
)

func TestTop_CutsNothingOffWhatIsWrong(t *testing.T) {
	advice := "Start those that are down, or look at the network: " + strings.Repeat("网", 60) + " end."
	top := Top{
		Members:  []TopMember{{Name: "m2", Endpoint: "host:2379", Error: "refused", Advice: advice}},
		Problems: []TopProblem{{Text: "No leader is known, so nothing can be written.", Advice: advice}},
	}
	letters := func(lines []TopLine) (all string) {
		for _, line := range lines {
			all += strings.ReplaceAll(line.Text, " ", "")
		}
		return all
	}
	for _, width := range []int{1, 5, 20, 40, 80} {
		lines := top.Lines(width, 0)
		if !strings.Contains(letters(lines), letters(top.ProblemLines(0))) {
			t.Errorf("at %d columns something is missing: %v", width, lines)
		}
		for _, line := range lines {
			if width >= 20 && runewidth.StringWidth(line.Text) > width {
				t.Errorf("at %d columns there is the line %q", width, line.Text)
			}
		}
	}
}

func TestTop_ShowsTheAgeOfBackupsWhereThereAreAny(t *testing.T) {
	top := Top{Members: []TopMember{{Name: "m1"}, {Name: "m2"}}}
	if head := top.Lines(0, 0)[0].Text; strings.Contains(head, "UNSHIPPED") {
		t.Errorf("without backups: %s", head)
	}
	top.Members[1].Numbers = map[string]float64{"unshipped_seconds": 420}
	last := top.Columns()
	top.Sort(last)
	lines := top.Lines(0, last)
	for i, want := range []string{"UNSHIPPED▼", " 7 min", " -"} {
		if !strings.HasSuffix(lines[i].Text, want) {
			t.Errorf("%q does not end with %q", lines[i].Text, want)
		}
	}
	top.Members[0].Numbers = nil
	if top.Sort(last); top.Members[0].Name != "m1" {
		t.Errorf("once the column has gone, the order is %v", top.Members)
	}
}

func TestTop_ShowsVersionsAtAnyWidth(t *testing.T) {
	top := Top{Members: []TopMember{
		{Name: "down", Error: "refused"}, {Name: "m1", DetcdVersion: "0.2.0", DataFormat: 12},
		{Name: "old"},
	}}
	for width, ends := range map[int][]string{
		0: {"BEHIND  VERSION  FORMAT", "0.2.0      12", "-       -"},
		60: {"", "", "", "detcd 0.2.0, data format 12: m1", "detcd before 0.2.0: old",
			"Too narrow for: P50, SYNC P99, FREE, CLIENTS, WATCHERS,", "EVENTS/S, LEASES, BEHIND"},
	} {
		lines := top.Lines(width, 0)
		for i, want := range ends {
			if !strings.HasSuffix(lines[i].Text, want) {
				t.Errorf("width %d: %q does not end with %q", width, lines[i].Text, want)
			}
		}
	}
}
