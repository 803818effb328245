package recording

import (
	"fmt"
	"strings"
)

// Transcript returns a chunk as text: captions, faults and terminal output.
func Transcript(r Chunk) string {
	var b strings.Builder
	for i := range r.Events {
		switch e := &r.Events[i]; {
		case e.Kind == Output:
			b.WriteString(e.Text)
		case e.Kind == Say:
			fmt.Fprintf(&b, "## %s\n", e.Text)
		case e.Kind == Fault:
			fmt.Fprintf(&b, "-- %s\n", e.Text)
		case e.Kind == Notice && e.Class != "start", e.Kind == Role && e.Class == "leader":
			fmt.Fprintf(&b, "-- %s %s\n", e.Who, e.Text)
		}
	}
	if r.Over != "" {
		fmt.Fprintln(&b, r.Over)
	}
	if broken := r.Verdict.Violation; broken != nil {
		fmt.Fprintf(&b, "BROKEN: %s: %s\n", broken.Invariant, strings.TrimSpace(broken.Message+"\n"+broken.Exemption))
	}
	return b.String()
}
