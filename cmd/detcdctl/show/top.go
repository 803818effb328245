package show

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/mattn/go-runewidth"
)

// Top is the cluster state that the top command shows.
type Top struct {
	Members  []TopMember  `json:"members"`
	Problems []TopProblem `json:"problems,omitempty"`
	// Written and Writers are the keys and clients with the most recent writes.
	Written []TopWritten `json:"written,omitempty"`
	Writers []TopWritten `json:"writers,omitempty"`
	// Shadow is set for a shadow cluster. ShadowBehindMs bounds its slowest member's replication
	// lag.
	Shadow         bool  `json:"shadow,omitempty"`
	ShadowBehindMs int64 `json:"shadow_behind_ms,omitempty"`
	// State is the class of the verdict, such as "degraded".
	State string `json:"state,omitempty"`
	// Verdict sums up the cluster's health. Terminal selects the layout that opens with it.
	Verdict  TopProblem `json:"-"`
	Terminal bool       `json:"-"`
}

// TopMember is the row of one endpoint.
type TopMember struct {
	Endpoint string `json:"endpoint"`
	Error    string `json:"error,omitempty"`  // if set, there are no Numbers
	Advice   string `json:"advice,omitempty"` // advice about Error
	ID       uint64 `json:"member_id,omitempty"`
	Name     string `json:"name,omitempty"`
	Version  string `json:"version,omitempty"`
	Leader   bool   `json:"leader,omitempty"`
	Learner  bool   `json:"learner,omitempty"`
	Revision int64  `json:"revision,omitempty"`
	// LagEntries is how far it trails the most advanced member, or nil if that is unknown.
	LagEntries *uint64 `json:"lag_entries,omitempty"`
	// Numbers maps series names to their newest values.
	Numbers map[string]float64 `json:"numbers,omitempty"`
	// DetcdVersion and DataFormat are zero for members before 0.2.0. Version is that of etcd's API.
	DetcdVersion string `json:"detcd_version,omitempty"`
	DataFormat   uint32 `json:"data_format,omitempty"`
}

// TopProblem is a problem with advice. Members names the affected members, and is empty for a
// problem of the whole cluster.
type TopProblem struct {
	Text    string   `json:"text"`
	Advice  string   `json:"advice"`
	Urgent  bool     `json:"urgent,omitempty"`
	Members []string `json:"members,omitempty"`
}

// TopWritten is the write count of a key, prefix or client.
type TopWritten struct {
	Name   []byte `json:"name"`
	Writes int64  `json:"writes"`
}

// TopLine is a line of top's display.
type TopLine struct {
	Text string
	Kind TopKind
}

// TopKind is the style of a TopLine.
type TopKind uint8

// Kinds of lines.
const (
	TopPlain TopKind = iota
	TopHead
	TopUrgent
)

// topColumn is a column of the member table. A narrow terminal drops the highest ranks first.
type topColumn struct {
	header string
	rank   int
	value  func(*TopMember) float64 // also the sort key
	format func(float64) string
}

func seriesValue(name string) func(*TopMember) float64 {
	return func(m *TopMember) float64 {
		if n, known := m.Numbers[name]; known {
			return n
		}
		return math.NaN()
	}
}

func lagEntries(m *TopMember) float64 {
	if m.LagEntries == nil {
		return math.NaN()
	}
	return float64(*m.LagEntries)
}

var topColumns = []topColumn{
	{"WRITES/S", 0, func(m *TopMember) float64 { return seriesValue("puts")(m) + seriesValue("deletes")(m) }, formatCount},
	{"READS/S", 1, seriesValue("ranges"), formatCount},
	{"P50", 4, seriesValue("write_p50_ms"), formatMillis},
	{"P99", 0, seriesValue("write_p99_ms"), formatMillis},
	{"SYNC P99", 5, seriesValue("sync_p99_ms"), formatMillis},
	{"CPU", 1, func(m *TopMember) float64 { return 100 * seriesValue("processors")(m) }, func(n float64) string { return fmt.Sprintf("%.0f%%", n) }},
	{"MEMORY", 1, seriesValue("memory_bytes"), formatBytes},
	{"DATA", 2, seriesValue("data_bytes"), formatBytes},
	{"FREE", 3, seriesValue("disk_free_bytes"), formatBytes},
	{"CLIENTS", 4, seriesValue("clients"), formatCount},
	{"WATCHERS", 5, seriesValue("watchers"), formatCount},
	{"EVENTS/S", 5, seriesValue("events"), formatCount},
	{"LEASES", 6, seriesValue("leases"), formatCount},
	{"BEHIND", 4, lagEntries, formatCount},
}

// backupColumn is shown only with continuous backup.
var backupColumn = topColumn{"UNSHIPPED", 2, seriesValue("unshipped_seconds"), formatAge}

func (t *Top) columns() []topColumn {
	hasBackup := func(m TopMember) bool { return !math.IsNaN(backupColumn.value(&m)) }
	if slices.ContainsFunc(t.Members, hasBackup) {
		return append(slices.Clip(topColumns), backupColumn)
	}
	return topColumns
}

func formatAge(seconds float64) string {
	switch {
	case seconds < 120:
		return fmt.Sprintf("%.0f s", seconds)
	case seconds < 120*60:
		return fmt.Sprintf("%.0f min", seconds/60)
	}
	return fmt.Sprintf("%.0f h", seconds/3600)
}

func formatCount(n float64) string {
	if n < 10 && n != math.Trunc(n) {
		return strconv.FormatFloat(n, 'f', 1, 64)
	}
	return humanize.Comma(int64(math.Round(n)))
}

func formatMillis(n float64) string {
	if n < 10 {
		return fmt.Sprintf("%.1f ms", n)
	}
	return fmt.Sprintf("%.0f ms", n)
}

func formatBytes(n float64) string { return humanize.Bytes(uint64(max(n, 0))) }

// Columns returns the number of sortable columns, excluding the name.
func (t *Top) Columns() int { return len(t.columns()) }

// Sort sorts the members by a column in descending order, or by name if column is 0.
func (t *Top) Sort(column int) {
	columns := t.columns() // the selected column may have disappeared
	slices.SortStableFunc(t.Members, func(a, b TopMember) int {
		byName := cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Endpoint, b.Endpoint))
		if column == 0 || column > len(columns) {
			return byName
		}
		value := columns[column-1].value
		return cmp.Or(cmp.Compare(value(&b), value(&a)), byName) // NaN sorts last
	})
}

// Lines renders the display within width columns; 0 means no limit. It marks the sort column.
func (t *Top) Lines(width, sortColumn int) (lines []TopLine) {
	add := func(kind TopKind, format string, args ...any) {
		text := fmt.Sprintf(format, args...)
		if width > 0 {
			text = runewidth.Truncate(text, width, "…")
		}
		lines = append(lines, TopLine{text, kind})
	}
	wording := Options{Terminal: t.Terminal}.wording
	if t.Terminal {
		lines = t.headline(width)
	}
	for i, row := range t.table(width, sortColumn) {
		add([]TopKind{TopHead, TopPlain}[min(i, 1)], "%s", row)
	}
	if t.Shadow {
		add(TopPlain, wording("Read-only shadow, at most %s behind its source.",
			"This is a shadow, at most %s behind its source. It takes no writes."),
			formatLag(t.ShadowBehindMs))
	}
	lines = append(lines, t.ProblemLines(width)...)
	for _, section := range []struct {
		title string
		names []TopWritten
	}{
		{wording("RECENT WRITES BY KEY", "WRITTEN MOST IN THE LAST MINUTES"), t.Written},
		{wording("RECENT WRITES BY CLIENT", "WHO WROTE MOST"), t.Writers},
	} {
		if len(section.names) == 0 {
			continue
		}
		add(TopPlain, "")
		add(TopHead, "%s", section.title)
		for _, w := range section.names {
			name := Plain(string(w.Name))
			if len(w.Name) == 0 {
				name = "(all others)"
			}
			add(TopPlain, "%12s  %s", humanize.Comma(w.Writes), name)
		}
	}
	return lines
}

// headline is the verdict and its advice, wrapped to width.
func (t *Top) headline(width int) (lines []TopLine) {
	kind := TopPlain
	if t.Verdict.Urgent {
		kind = TopUrgent
	}
	for _, line := range wrapText(Plain(t.Verdict.Text), width) {
		lines = append(lines, TopLine{line, kind})
	}
	if t.Verdict.Advice != "" {
		for _, line := range wrapText(t.Verdict.Advice, width) {
			lines = append(lines, TopLine{line, TopPlain})
		}
	}
	return append(lines, TopLine{})
}

// ProblemLines renders the errors of members, the problems and their advice. It wraps long lines
// instead of truncating them.
func (t *Top) ProblemLines(width int) (lines []TopLine) {
	add := func(kind TopKind, indent, text string) {
		for _, line := range wrapText(text, width-len(indent)) {
			lines = append(lines, TopLine{indent + line, kind})
		}
	}
	wording := Options{Terminal: t.Terminal}.wording
	failed := slices.DeleteFunc(slices.Clone(t.Members), func(m TopMember) bool {
		return m.Error == ""
	})
	for i, m := range failed {
		label := Plain(m.Endpoint)
		if m.Name != "" {
			label = Plain(m.Name) + " at " + label
		}
		add(TopUrgent, "", label+wording(": ", " does not answer: ")+Plain(m.Error))
		if m.Advice != "" && (i+1 == len(failed) || failed[i+1].Advice != m.Advice) {
			add(TopPlain, "    ", Plain(strings.ReplaceAll(m.Advice, "\n", " ")))
		}
	}
	if len(t.Problems) > 0 {
		lines = append(lines, TopLine{}, TopLine{wording("PROBLEMS", "WHAT IS WRONG"), TopHead})
	}
	for _, p := range t.Problems {
		prefix, kind := "", TopPlain
		if len(p.Members) > 0 {
			prefix = Plain(strings.Join(p.Members, ", ")) + ": "
		}
		if p.Urgent {
			kind = TopUrgent
		}
		add(kind, "", prefix+Plain(p.Text))
		if p.Advice != "" {
			add(TopPlain, "    ", Plain(p.Advice))
		}
	}
	return lines
}

// wrapText wraps text to width, between words if possible. Without a positive width, it returns one
// line.
func wrapText(text string, width int) (lines []string) {
	for width > 0 && runewidth.StringWidth(text) > width {
		line := runewidth.Truncate(text, width, "")
		if line == "" { // not even one character fits
			break
		}
		if space := strings.LastIndexByte(line, ' '); space > 0 && text[len(line)] != ' ' {
			line = line[:space]
		}
		lines, text = append(lines, line), strings.TrimLeft(text[len(line):], " ")
	}
	return append(lines, text)
}

// table renders the member table with the columns that fit.
func (t *Top) table(width, sortColumn int) []string {
	for maxRank := 6; ; maxRank-- {
		rows := [][]string{{"MEMBER", "ROLE"}}
		for _, m := range t.Members {
			if m.Error != "" {
				continue
			}
			role := "follower"
			switch {
			case m.Leader:
				role = "leader"
			case m.Learner:
				role = "learner"
			}
			rows = append(rows, []string{Plain(cmp.Or(m.Name, hexID(m.ID))), role})
		}
		var omitted []string
		for i, c := range t.columns() {
			if c.rank > maxRank && sortColumn != i+1 {
				omitted = append(omitted, c.header)
				continue
			}
			header := c.header
			if sortColumn == i+1 {
				header += "▼"
			}
			rows[0] = append(rows[0], header)
			row := 1
			for _, m := range t.Members {
				if m.Error != "" {
					continue
				}
				text := "-"
				if n := c.value(&m); !math.IsNaN(n) {
					text = c.format(n)
				}
				rows[row], row = append(rows[row], text), row+1
			}
		}
		if rendered := alignColumns(rows); width == 0 || maxRank == 0 || runewidth.StringWidth(rendered[0]) <= width {
			lines := t.withVersions(rows, width)
			if len(omitted) > 0 {
				note := "Too narrow for: " + strings.Join(omitted, ", ")
				lines = append(lines, wrapText(note, width)...)
			}
			return lines
		}
	}
}

// withVersions renders the member table with the versions as its last columns, so that scripts find
// the others in place. If they do not fit, they follow the table, and displace no measurement.
func (t *Top) withVersions(table rows, width int) []string {
	if !slices.ContainsFunc(t.Members, func(m TopMember) bool { return m.DetcdVersion != "" }) {
		return alignColumns(table)
	}
	wide := rows{slices.Concat(table[0], []string{"VERSION", "FORMAT"})}
	names := map[string][]string{} // by version and format
	for _, m := range t.Members {
		if m.Error != "" {
			continue
		}
		row := table[len(wide)]
		cells := m.versionCells()
		wide = append(wide, slices.Concat(row, cells))
		label := "detcd before 0.2.0"
		if m.DetcdVersion != "" {
			label = "detcd " + cells[0] + ", data format " + cells[1]
		}
		names[label] = append(names[label], row[0])
	}
	if lines := alignColumns(wide); width == 0 || runewidth.StringWidth(lines[0]) <= width {
		return lines
	}
	lines := alignColumns(table)
	for _, label := range slices.Sorted(maps.Keys(names)) {
		lines = append(lines, wrapText(label+": "+strings.Join(names[label], ", "), width)...)
	}
	return lines
}

func (m *TopMember) versionCells() []string {
	if m.DetcdVersion == "" {
		return []string{"-", "-"}
	}
	return []string{Plain(m.DetcdVersion), fmt.Sprint(m.DataFormat)}
}

// alignColumns renders a borderless table: two left-aligned columns, then right-aligned ones.
func alignColumns(rows rows) (lines []string) {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, text := range row {
			widths[i] = max(widths[i], runewidth.StringWidth(text))
		}
	}
	for _, row := range rows {
		var b strings.Builder
		for i, text := range row {
			if i < 2 {
				b.WriteString(runewidth.FillRight(text, widths[i]) + " ")
				continue
			}
			b.WriteString(" " + runewidth.FillLeft(text, widths[i]) + " ")
		}
		lines = append(lines, strings.TrimRight(b.String(), " "))
	}
	return lines
}

// TopOnce shows t without refreshing.
func TopOnce(t Top) Printable {
	return Printable{
		value: t,
		simple: func(w *simpleWriter) {
			for _, line := range t.Lines(w.Width, 0) {
				w.line(line.Text)
			}
		},
		table: func() (header []string, rows rows) {
			header = []string{"endpoint", "member", "leader", "error"}
			for _, c := range t.columns() {
				header = append(header, c.header)
			}
			for _, m := range t.Members {
				row := []string{m.Endpoint, Plain(m.Name), strconv.FormatBool(m.Leader), Plain(m.Error)}
				for _, c := range t.columns() {
					text := ""
					if n := c.value(&m); !math.IsNaN(n) {
						text = c.format(n)
					}
					row = append(row, text)
				}
				rows = append(rows, append(row, m.versionCells()...))
			}
			return append(header, "version", "format"), rows
		},
	}
}
