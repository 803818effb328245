package show

import (
	"fmt"
	"strings"
)

// Report holds the diagnostics for a bug report. The caller must keep keys, values, user names and
// secrets out of it.
type Report struct {
	Time    string         `json:"time"`
	About   []Setting      `json:"about"` // detcdctl's build and platform
	Members []ReportMember `json:"members"`
	// State and Verdict are those of top, with members identified by ID.
	State   string `json:"state,omitempty"`
	Verdict string `json:"verdict,omitempty"`
	// Problems are derived from probing the members.
	Problems []TopProblem `json:"problems,omitempty"`
	// Events is the timeline of the members that responded, which it identifies by ID.
	Events []string `json:"events,omitempty"`
}

// ReportMember is one member's section of a Report.
type ReportMember struct {
	ID    string `json:"member_id,omitempty"`
	Error string `json:"error,omitempty"` // gRPC code of the failed query
	Why   string `json:"why,omitempty"`   // its reason, if that is safe to include
	// Status describes the member's state in the cluster, and About its build and machine.
	Status   []Setting    `json:"status,omitempty"`
	About    []Setting    `json:"about,omitempty"`
	Problems []TopProblem `json:"problems,omitempty"`
	// Flags are those that differ from their defaults. Settings is the resulting configuration.
	Flags    []Setting `json:"flags,omitempty"`
	Settings []Setting `json:"settings,omitempty"`
	Log      []string  `json:"log,omitempty"`
	Turns    []string  `json:"turns,omitempty"` // a table of recent event loop iterations
	// Hour has the series of the last hour, as text because values may be missing.
	Hour    []Setting `json:"hour,omitempty"`
	Metrics string    `json:"metrics,omitempty"`
}

// Setting is a name with a value.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// BugReport shows a report as text, or as JSON.
func BugReport(r Report) Printable { return Printable{value: r, simple: r.simple} }

func (r Report) simple(w *simpleWriter) {
	settings := func(title string, all []Setting) {
		if len(all) > 0 {
			w.printf("\n## %s\n\n", title)
		}
		for _, s := range all {
			w.printf("%s: %s\n", Plain(s.Name), Plain(s.Value))
		}
	}
	lines := func(title string, all []string) {
		if len(all) > 0 {
			w.printf("\n## %s\n\n%s\n", title, EscapeLines(strings.Join(all, "\n")))
		}
	}
	w.printf("# Report of %s\n", r.Time)
	settings("detcdctl", r.About)
	if r.Verdict != "" {
		lines("Verdict", []string{r.Verdict})
	}
	settings("Problems", numberProblems(r.Problems))
	lines("Events (UTC)", r.Events)
	for i, m := range r.Members {
		w.printf("\n# Member %d of %d: %s\n", i+1, len(r.Members), m.ID)
		if m.Error != "" {
			w.printf("\nQuery failed: %s\n", Plain(m.Error))
		}
		if m.Why != "" {
			w.printf("Reason: %s\n", Plain(m.Why))
		}
		settings("Status", m.Status)
		settings("Build", m.About)
		settings("Problems", numberProblems(m.Problems))
		settings("Flags", m.Flags)
		settings("Settings", m.Settings)
		lines("Recent server log", m.Log)
		lines("Recent event loop turns", m.Turns)
		settings("Last hour, one value per minute", m.Hour)
		if m.Metrics != "" {
			w.printf("\n## Metrics\n\n%s", EscapeLines(m.Metrics))
		}
	}
}

func numberProblems(problems []TopProblem) (all []Setting) {
	for i, p := range problems {
		all = append(all, Setting{fmt.Sprint(i + 1), p.Text})
	}
	return all
}
