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

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/requests"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/story"
)

// window is what is told of a run that failed: the entries and the lines that name what is in
// question, and what befell members and clients shortly before. Of a failure that was made small
// that is nearly all there is.
type window struct {
	run     *Narrator
	names   *regexp.Regexp // finds what is in question, as lines name it
	members *regexp.Regexp // finds the members in question
	entries map[uint64]bool
	named   map[uint64]bool // those of them that the failure's own words name
	event   uint64          // in which the run found out; 0: it was over by then
	end     time.Duration   // by then it had gone wrong
}

const (
	// linesShown and entriesShown are how many lines of a story, and entries of the log, a window
	// has, lineShown how many characters of each.
	linesShown, entriesShown, lineShown = 50, 8, 180
	// repeatedMost is how often a line is shown that is said again and again, but for numbers.
	repeatedMost = 4
	// foldLeast is how many lines in a row must be left out to be counted for the reader.
	foldLeast = 100
	// aftermath is how long a window goes on when it has gone wrong.
	aftermath = 200 * time.Millisecond
)

var (
	memberName = regexp.MustCompile(`\bm\d+\b`)
	entryNames = regexp.MustCompile(`\b(?:entry|entries|index) (\d+)(?: (?:to|and) (\d+))?`)
	digits     = regexp.MustCompile(`\b[0-9.]+`)
)

// windowOf finds out what a failure is about.
func (r *Narrator) windowOf(f *cluster.Failure) *window {
	w := &window{run: r, entries: map[uint64]bool{}, named: map[uint64]bool{}}
	members, names := memberName.FindAllString(f.Story, -1), []string(nil)
	w.moment(f.From)
	w.moment(f.Until)
	for _, i := range f.Ops {
		if i < len(r.History) { // others were made by a member itself: they stand in the log only
			o := &r.History[i]
			w.entries[o.Index] = true
			w.moment(o.Call)
			w.moment(o.Return)
			members = append(members, r.Named(fmt.Sprintf("%x", o.Member)))
			names = append(names, fmt.Sprintf("op %d", i))
		}
	}
	for _, i := range f.Watches {
		names = append(names, fmt.Sprintf("watch %d", i))
		if told := r.Watches[i].Told; f.Until == 0 && len(told) > 0 {
			w.moment(told[len(told)-1].Stamp)
		}
	}
	for _, id := range f.Clients {
		if len(f.Ops) == 0 { // else these tell which of their requests matter
			names = append(names, fmt.Sprintf("(client|watcher|observer) %d", id))
		}
	}
	for _, id := range f.Leases {
		names = append(names, fmt.Sprintf("lease %x", id))
	}
	for _, id := range f.Members {
		members = append(members, r.Named(fmt.Sprintf("%x", id)))
	}
	for _, index := range append(r.entriesOf(f.Revisions), f.Entries...) {
		w.entries[index] = true
		if n := len(r.Checks.First); index > 0 && index <= uint64(n) {
			w.moment(r.Checks.First[index-1].Stamp)
		}
	}
	for _, found := range entryNames.FindAllStringSubmatch(f.Story, -1) {
		for _, number := range found[1:] {
			if index, err := strconv.ParseUint(number, 10, 64); err == nil {
				w.entries[index], w.named[index] = true, true
				names = append(names, "entry "+number)
			}
		}
	}
	if !f.Judged {
		w.event = f.Event
	}
	if !f.Judged || w.end == 0 {
		w.end = f.At
	}
	w.names, w.members = anyOf(names), anyOf(members)
	return w
}

// anyOf finds any of some words; none: it finds nothing.
func anyOf(words []string) *regexp.Regexp {
	if len(words) == 0 {
		return regexp.MustCompile(`$.`)
	}
	return regexp.MustCompile(`\b(` + strings.Join(words, "|") + `)\b`)
}

// moment notes a time at which it went wrong, or later.
func (w *window) moment(stamp uint64) {
	if stamp < math.MaxInt64 {
		w.end = max(w.end, min(time.Duration(stamp), w.run.World.Now()))
	}
}

// entriesOf returns the entries that made revisions.
func (r *Narrator) entriesOf(revisions []int64) (entries []uint64) {
	if len(revisions) == 0 {
		return nil
	}
	t := r.Checks.Truth()
	for _, revision := range revisions {
		if place := t.PlaceOf(revision); place != linearizability.Nowhere {
			entries = append(entries, t.Log()[place].Index)
		}
	}
	return entries
}

// rank says which lines come first where there is no room for all; aside: this one is left out.
func (w *window) rank(l *story.Line) int {
	switch {
	case l.At > w.end+aftermath, l.Kind == story.OfTrifles, l.Kind == story.OfDisk && w.event == 0:
		return leftOut
	case l.Event == w.event && w.event != 0, w.names.MatchString(l.Text):
		return 0
	case l.Kind == story.OfMembers || l.Kind == story.OfClients:
		return 1
	case w.members.MatchString(l.Text):
		return 2
	}
	return leftOut
}

const leftOut = 3

// tellLines writes lines in their order, and how many are folded in between.
func (w *window) tellLines(b *strings.Builder) {
	lines := w.run.Story.Lines[:w.run.Failure.Lines]
	type ranked struct{ place, rank int }
	var all []ranked
	said := make(map[string]int) // looked up, never ranged
	for i := len(lines) - 1; i >= 0; i-- {
		rank, text := w.rank(&lines[i]), digits.ReplaceAllString(lines[i].Text, "")
		if rank == 0 || rank != leftOut && said[text] < repeatedMost {
			said[text]++
			all = append(all, ranked{i, rank})
		}
	}
	slices.SortStableFunc(all, func(x, y ranked) int { return cmp.Compare(x.rank, y.rank) })
	all = all[:min(len(all), linesShown)]
	slices.SortFunc(all, func(x, y ranked) int { return cmp.Compare(x.place, y.place) })
	next := 0
	for _, one := range all {
		if n := one.place - next; n >= foldLeast {
			fmt.Fprintf(b, "              … %d lines folded\n", n)
		}
		l := lines[one.place]
		l.Text = shorten(l.Text, lineShown)
		b.WriteString("  " + l.String() + "\n")
		next = one.place + 1
	}
	if n := len(lines) - next; n >= foldLeast {
		fmt.Fprintf(b, "              … %d lines more, until the run was over\n", n)
	}
}

func shorten(text string, most int) string {
	if runes := []rune(text); len(runes) > most {
		return string(runes[:most]) + "…"
	}
	return text
}

// tellEntries writes the entries of the log that the failure names. As there is room, others follow
// that are in question, and then the last ones before it went wrong.
func (w *window) tellEntries(b *strings.Builder) {
	known := w.run.entries
	all, shown := slices.Sorted(maps.Keys(known)), slices.Sorted(maps.Keys(w.named))
	for _, inQuestion := range []bool{true, false} {
		for _, index := range slices.Backward(all) {
			first := known[index][0]
			told := inQuestion || len(first.Requests) > 0 && first.by[0].at <= w.end
			if w.entries[index] == inQuestion && told && !w.named[index] && len(shown) < entriesShown {
				shown = append(shown, index)
			}
		}
	}
	if len(shown) == 0 {
		return
	}
	slices.Sort(shown)
	b.WriteString("what the log holds of it:\n")
	for _, index := range shown {
		if len(known[index]) == 0 {
			fmt.Fprintf(b, "  entry %d: nobody has applied it\n", index)
		}
		for _, e := range known[index] {
			fmt.Fprintf(b, "  entry %d of term %d: %s\n      applied by %s\n",
				index, e.Term, w.contentOf(index, e), appliers(e, w.run, w.end))
		}
	}
}

// contentOf tells the requests of an entry, and who asked for them.
func (w *window) contentOf(index uint64, e *appliedEntry) string {
	if len(e.Requests) == 0 {
		return e.Text
	}
	askers := make(map[uint32]string)
	for i := range w.run.History {
		if o := &w.run.History[i]; o.Index == index && requests.Writes(o.Request) {
			askers[o.Position] = fmt.Sprintf(" (op %d of client %d)", i, o.Client)
		}
	}
	var texts []string
	for n, request := range e.Requests {
		asker := askers[uint32(n)]
		if asker == "" && e.Proposer != 0 {
			asker = fmt.Sprintf(" (through %s)", w.run.NameOf(e.Proposer))
		}
		texts = append(texts, shorten(linearizability.Text(request), lineShown)+asker)
	}
	if others := len(texts) - entriesShown; others > 0 {
		texts = append(texts[:entriesShown], fmt.Sprintf("%d others", others))
	}
	return strings.Join(texts, "; ")
}
