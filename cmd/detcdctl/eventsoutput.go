package main

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

// timeline is the merged events of a cluster, oldest first.
type timeline struct {
	Events  []timelineEvent `json:"events"`
	Missing []missingMember `json:"missing,omitempty"`
}

// timelineEvent is an inspectpb.Event of a timeline.
type timelineEvent struct {
	Time    time.Time `json:"time"`
	Kind    string    `json:"kind"`
	Members []string  `json:"members"` // those that recorded it
	Text    string    `json:"text"`
	Problem bool      `json:"problem"`
	Repeats uint32    `json:"repeats,omitempty"`
	Last    time.Time `json:"last,omitzero"` // of the last repeat
}

// missingMember is a member whose events a timeline lacks.
type missingMember struct {
	Member string `json:"member"`
	Reason string `json:"reason"`
}

// answer shows a timeline as text, or as JSON.
func (t timeline) answer() show.Printable {
	t.Events = append([]timelineEvent{}, t.Events...) // not null in JSON
	lines := eventLines(t.Events, time.Local)
	if len(lines) == 0 {
		lines = []string{"No events."}
	}
	lines = append(lines, "")
	for _, m := range t.Missing {
		lines = append(lines, show.Plain(fmt.Sprintf("No events from %s: %s.", m.Member, m.Reason)))
	}
	lines = append(lines, "Each line names the members that recorded it, and ! marks a problem.",
		"A restart empties a member's list: its server log has earlier events.\n")
	return show.Custom(strings.Join(lines, "\n"), t)
}

func eventLines(events []timelineEvent, zone *time.Location) (lines []string) {
	members := func(e timelineEvent) string { return show.Plain(strings.Join(e.Members, ",")) }
	width := 0
	for _, e := range events {
		width = max(width, utf8.RuneCountInString(members(e)))
	}
	for _, e := range events {
		sign := " "
		if e.Problem {
			sign = "!"
		}
		line := fmt.Sprintf("%s  %-*s %s %s", e.Time.In(zone).Format("2006-01-02 15:04:05.0"), width,
			members(e), sign, show.Plain(e.Text))
		if e.Repeats > 0 {
			line += fmt.Sprintf(" (%d times, until %s)",
				e.Repeats+1, e.Last.In(zone).Format(time.TimeOnly))
		}
		lines = append(lines, line)
	}
	return lines
}
