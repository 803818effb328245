package explain

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/requests"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/report/story"
)

// window selects the part of a failed run that the report shows: the entries and story lines that
// mention the failure's subjects, and the preceding member and client events. For a minimized run
// that is nearly everything.
type window struct {
	narrator       *Reporter
	subjectPattern *regexp.Regexp // matches the ops, watches, leases and entries involved
	clientPattern  *regexp.Regexp // matches the clients involved
	memberPattern  *regexp.Regexp // matches the members involved
	entries        map[uint64]bool
	namedEntries   map[uint64]bool // the entries that the failure's text names
	failureEvent   uint64          // the event that detected the failure; 0 for a final check
	end            time.Duration   // the time by which the run had gone wrong
}

const (
	// maxLines and maxEntries limit the story lines and log entries in a window, and maxLineLength
	// their characters.
	maxLines, maxEntries, maxLineLength = 50, 8, 180
	// maxOpsShown is the longest history whose unrelated requests a window shows.
	maxOpsShown = 100
	// maxRepeats limits the lines that differ only in numbers.
	maxRepeats = 4
	// minFoldedLines is the shortest run of omitted lines that gets a marker.
	minFoldedLines = 100
	// lookBack is how long before its end the window of a long history begins, except for the
	// lines about its subjects, and those of faults and elections.
	lookBack = 10 * time.Second
	// windowTail is how far a window extends past its end time.
	windowTail = 200 * time.Millisecond
)

var (
	memberNamePattern = regexp.MustCompile(`\bm\d+\b`)
	entryIndexPattern = regexp.MustCompile(`\b(?:entry|entries|index) (\d+)(?: (?:to|and) (\d+))?`)
	numberPattern     = regexp.MustCompile(`\b[0-9.]+`)
)

// newWindow collects the subjects of a failure.
func (na *Reporter) newWindow(f *cluster.Failure) *window {
	w := &window{narrator: na, entries: map[uint64]bool{}, namedEntries: map[uint64]bool{}}
	members, subjects := memberNamePattern.FindAllString(f.Message, -1), []string(nil)
	w.extendTo(f.From)
	w.extendTo(f.Until)
	for _, i := range f.Ops {
		if i < len(na.History) { // other requests originate in a member, and are only in the log
			o := &na.History[i]
			w.entries[o.Index] = true
			w.extendTo(o.Call)
			w.extendTo(o.Return)
			members = append(members, na.Named(fmt.Sprintf("%x", o.Member)))
			subjects = append(subjects, fmt.Sprintf("op %d", i))
		}
	}
	for _, i := range f.Watches {
		subjects = append(subjects, fmt.Sprintf("watch %d", i))
		if responses := na.Watches[i].Responses; f.Until == 0 && len(responses) > 0 {
			w.extendTo(responses[len(responses)-1].Stamp)
		}
	}
	var clients []string
	for _, id := range f.Clients {
		if len(f.Ops) == 0 { // otherwise Ops selects the relevant requests
			clients = append(clients, fmt.Sprintf("(client|watcher|observer) %d", id))
		}
	}
	w.clientPattern = wordsPattern(clients)
	for _, id := range f.Leases {
		subjects = append(subjects, fmt.Sprintf("lease %x", id))
	}
	for _, id := range f.Members {
		members = append(members, na.Named(fmt.Sprintf("%x", id)))
	}
	for _, index := range append(na.entriesForRevisions(f.Revisions), f.Entries...) {
		w.entries[index] = true
		if n := len(na.Checks.First); index > 0 && index <= uint64(n) {
			w.extendTo(na.Checks.First[index-1].Stamp)
		}
	}
	for _, match := range entryIndexPattern.FindAllStringSubmatch(f.Message, -1) {
		for _, number := range match[1:] {
			if index, err := strconv.ParseUint(number, 10, 64); err == nil {
				w.entries[index], w.namedEntries[index] = true, true
				subjects = append(subjects, "entry "+number)
			}
		}
	}
	if !f.Judged {
		w.failureEvent = f.Event
	}
	if !f.Judged || w.end == 0 {
		w.end = f.At
	}
	w.subjectPattern, w.memberPattern = wordsPattern(subjects), wordsPattern(members)
	return w
}

// wordsPattern returns a regexp that matches any of words, or nothing if there are none.
func wordsPattern(words []string) *regexp.Regexp {
	if len(words) == 0 {
		return regexp.MustCompile(`$.`)
	}
	return regexp.MustCompile(`\b(` + strings.Join(words, "|") + `)\b`)
}

// extendTo advances the window's end to stamp, but not past the present.
func (w *window) extendTo(stamp uint64) {
	if stamp < math.MaxInt64 {
		w.end = max(w.end, min(time.Duration(stamp), w.narrator.World.Now()))
	}
}

// entriesForRevisions returns the indexes of the entries that created revisions.
func (na *Reporter) entriesForRevisions(revisions []int64) (entries []uint64) {
	if len(revisions) == 0 {
		return nil
	}
	t := na.Checks.CommittedLog()
	for _, revision := range revisions {
		if position := t.PositionOf(revision); position != observed.NoPosition {
			entries = append(entries, t.Log()[position].Index)
		}
	}
	return entries
}

// rank returns a line's priority, from 0 (highest) to rankOmitted (never shown).
func (w *window) rank(l *story.Line) int {
	switch {
	case l.At > w.end+windowTail, l.Kind == story.OfDetails, l.Kind == story.OfDisk && w.failureEvent == 0:
		return rankOmitted
	case l.Event == w.failureEvent && w.failureEvent != 0, w.subjectPattern.MatchString(l.Text):
		return 0
	case l.At < w.end-lookBack && l.Kind != story.OfMembers && len(w.narrator.History) > maxOpsShown:
		return rankOmitted
	case w.clientPattern.MatchString(l.Text):
		return 1
	case (l.Kind == story.OfClients || l.Kind == story.OfDisk) &&
		len(w.narrator.History) > maxOpsShown:
		return rankOmitted // successful requests would crowd out the faults
	case l.Kind == story.OfMembers || l.Kind == story.OfClients:
		return 1
	case w.memberPattern.MatchString(l.Text):
		return 2
	}
	return rankOmitted
}

const rankOmitted = 3

// writeLines writes the best-ranked lines in story order, and marks long gaps.
func (w *window) writeLines(b *strings.Builder) {
	lines := w.narrator.Story.Lines[:w.narrator.Failure.Lines]
	type ranked struct{ index, rank int }
	var all []ranked
	repeats := make(map[string]int) // never ranged
	for i := len(lines) - 1; i >= 0; i-- {
		rank, text := w.rank(&lines[i]), numberPattern.ReplaceAllString(lines[i].Text, "")
		if rank == 0 || rank != rankOmitted && repeats[text] < maxRepeats {
			repeats[text]++
			all = append(all, ranked{i, rank})
		}
	}
	slices.SortStableFunc(all, func(x, y ranked) int { return cmp.Compare(x.rank, y.rank) })
	all = all[:min(len(all), maxLines)]
	slices.SortFunc(all, func(x, y ranked) int { return cmp.Compare(x.index, y.index) })
	next := 0
	for _, selected := range all {
		if n := selected.index - next; n >= minFoldedLines {
			fmt.Fprintf(b, "              … %d lines folded\n", n)
		}
		l := lines[selected.index]
		l.Text = truncate(l.Text, maxLineLength)
		b.WriteString("  " + l.String() + "\n")
		next = selected.index + 1
	}
	if n := len(lines) - next; n >= minFoldedLines {
		fmt.Fprintf(b, "              … %d lines more, until the end of the run\n", n)
	}
}

func truncate(text string, limit int) string {
	if runes := []rune(text); len(runes) > limit {
		return string(runes[:limit]) + "…"
	}
	return text
}

// writeEntries writes the log entries that the failure names. Up to maxEntries, it adds other
// involved entries, and then the last ones before the failure.
func (w *window) writeEntries(b *strings.Builder) {
	known := w.narrator.entries
	all, shown := slices.Sorted(maps.Keys(known)), slices.Sorted(maps.Keys(w.namedEntries))
	for _, involved := range []bool{true, false} {
		for _, index := range slices.Backward(all) {
			first := known[index][0]
			eligible := involved || len(first.Requests) > 0 && first.applies[0].at <= w.end
			if w.entries[index] == involved && eligible && !w.namedEntries[index] && len(shown) < maxEntries {
				shown = append(shown, index)
			}
		}
	}
	if len(shown) == 0 {
		return
	}
	slices.Sort(shown)
	b.WriteString("related log entries:\n")
	for _, index := range shown {
		if len(known[index]) == 0 {
			fmt.Fprintf(b, "  entry %d: no member has applied it\n", index)
		}
		for _, e := range known[index] {
			fmt.Fprintf(b, "  entry %d of term %d: %s\n      applied by %s\n",
				index, e.Term, w.formatEntry(index, e), formatApplies(e, w.narrator, w.end))
		}
	}
}

// formatEntry describes an entry's requests and their senders.
func (w *window) formatEntry(index uint64, e *appliedEntry) string {
	if len(e.Requests) == 0 {
		return e.Text
	}
	origins := make(map[uint32]string)
	for i := range w.narrator.History {
		if o := &w.narrator.History[i]; o.Index == index && requests.MayWrite(o.Request) {
			origins[o.Position] = fmt.Sprintf(" (op %d of client %d)", i, o.Client)
		}
	}
	var texts []string
	for n, request := range e.Requests {
		origin := origins[uint32(n)]
		if origin == "" && e.Proposer != 0 {
			origin = fmt.Sprintf(" (through %s)", w.narrator.NameOf(e.Proposer))
		}
		texts = append(texts,
			truncate(observed.FormatMessage(request), maxLineLength)+origin)
	}
	if others := len(texts) - maxEntries; others > 0 {
		texts = append(texts[:maxEntries], fmt.Sprintf("%d others", others))
	}
	return strings.Join(texts, "; ")
}
