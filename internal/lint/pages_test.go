package lint

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

var (
	link    = regexp.MustCompile(`\]\(([^):# ]*)(#[^) ]*)?\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
	// mention is how code, settings and pages name a page without a link.
	mention = regexp.MustCompile(`\b(?:docs|deploy)/[\w-]+\.md\b(?:#[\w-]+)?`)
	// day is a date, as in a diary. With a time of the day it is an example.
	day = regexp.MustCompile(`\b(20\d\d-\d\d-\d\d)(?:[^T\d]|$)|\b((?:January|February|March|April|May|June|July|August|September|October|November|December) (?:\d\d?, )?20\d\d)\b`)
	// ruler is the second line of a table, which makes the first one its head.
	ruler = regexp.MustCompile(`^\|(?: *:?-+:? *\|)+$`)
)

// files are the paths below the root that end in one of these.
func files(t *testing.T, endings ...string) (found []string) {
	t.Helper()
	suite.DependOnSources(t)
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			if name := entry.Name(); len(name) > 1 && name[0] == '.' || name == "bin" || name == "dist" || name == "node_modules" {
				return fs.SkipDir
			}
			return nil
		}
		if slices.Contains(endings, filepath.Ext(path)) {
			found = append(found, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func read(t *testing.T, path string) string {
	t.Helper()
	suite.DependOnSources(t)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Links between the pages lead to files and headings that are there.
func TestPages_LinksLeadSomewhere(t *testing.T) {
	links := 0
	for _, page := range files(t, ".md") {
		for _, m := range link.FindAllStringSubmatch(read(t, page), -1) {
			target := filepath.Join(filepath.Dir(page), m[1])
			if m[1] == "" {
				target = page
			}
			links++
			there, err := os.ReadFile(target)
			if info, statErr := os.Stat(target); statErr == nil && info.IsDir() {
				err = nil
			}
			if err != nil {
				t.Errorf("%s links to %s: %v", page, m[1], err)
			} else if m[2] != "" && !hasHeading(string(there), m[2][1:]) {
				t.Errorf("%s links to %s%s, which has no such heading", page, m[1], m[2])
			}
		}
	}
	if links < 30 {
		t.Errorf("only %d links were found", links)
	}
}

// hasHeading says whether a page has a heading that code hosts give this name: small letters, and hyphens for blanks.
func hasHeading(page, name string) bool {
	for _, h := range heading.FindAllStringSubmatch(page, -1) {
		slug := regexp.MustCompile(`[^\p{L}\p{N} _-]`).ReplaceAllString(strings.ToLower(h[1]), "")
		if strings.ReplaceAll(slug, " ", "-") == name {
			return true
		}
	}
	return false
}

// Pages and headings that code, settings or other pages name are there.
func TestPages_NamedOnesAreThere(t *testing.T) {
	named := 0
	for _, path := range files(t, ".go", ".md", ".yaml", ".json", ".sh", ".mk") {
		for _, name := range mention.FindAllString(read(t, path), -1) {
			named++
			page, anchor, _ := strings.Cut(name, "#")
			if _, err := os.Stat(page); err != nil {
				t.Errorf("%s names %s: %v", path, page, err)
			} else if anchor != "" && !hasHeading(read(t, page), anchor) {
				t.Errorf("%s names %s, but the page has no such heading", path, name)
			}
		}
	}
	if named < 30 {
		t.Errorf("only %d pages are named", named)
	}
}

// The README leads to each page for users.
func TestPages_ReadmeHasAll(t *testing.T) {
	readme := read(t, "README.md")
	for _, page := range files(t, ".md") {
		if filepath.Dir(page) == "docs" && !strings.Contains(readme, "]("+filepath.ToSlash(page)+")") {
			t.Errorf("the table of pages in README.md lacks %s", page)
		}
	}
}

// rowsOf are the rows of the tables in a text, as cells, without heads and rulers.
func rowsOf(text string) (rows [][]string) {
	for line := range strings.SplitSeq(text, "\n") {
		if ruler.MatchString(line) {
			rows = rows[:len(rows)-1]
		} else if strings.HasPrefix(line, "|") {
			rows = append(rows, strings.Split(strings.Trim(line, "| "), " | "))
		}
	}
	return rows
}

// section is what a page has below a heading.
func section(t *testing.T, page, heading string) string {
	t.Helper()
	_, text, _ := strings.Cut(read(t, page), "\n## "+heading+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	return text
}

// Each figure stands once in docs/benchmarks.md. The README and the sizing table have the same.
func TestPages_FiguresAreThoseOfTheBenchmarks(t *testing.T) {
	measured := map[string][]string{} // detcd's and etcd's
	for _, row := range rowsOf(read(t, "docs/benchmarks.md")) {
		if measured[row[0]] != nil {
			t.Errorf("docs/benchmarks.md has the row %q twice", row[0])
		}
		measured[row[0]] = row[1:]
	}
	same := func(page, row string, shown ...string) {
		if now := measured[row]; len(now) < len(shown) || !slices.Equal(shown, now[:len(shown)]) {
			t.Errorf("%s has %q for %q, and docs/benchmarks.md has %q: make bench-report writes both",
				page, shown, row, now)
		}
	}
	headlines := rowsOf(section(t, "README.md", "Performance"))
	for _, row := range headlines {
		same("README.md", row[0], row[1:]...)
	}
	const sizing = "docs/sizing.md"
	sizes := rowsOf(section(t, sizing, "Memory"))
	for _, row := range sizes {
		same(sizing, "member memory, "+row[0]+" keys", row[1])
		same(sizing, "restart, "+row[0]+" keys", row[3])
		same(sizing, "snapshot, "+row[0]+" keys", row[4])
	}
	if len(headlines) == 0 || len(sizes) == 0 {
		t.Errorf("%d headlines and %d sizes were found", len(headlines), len(sizes))
	}
}

// Pages describe the product as it is, so no day is in them. CHANGELOG.md has those of releases.
func TestPages_NoDiary(t *testing.T) {
	for _, page := range files(t, ".md") {
		if page == "CHANGELOG.md" {
			continue
		}
		for i, line := range strings.Split(read(t, page), "\n") {
			line = strings.ReplaceAll(line, `"Version": "2012-10-17"`, "") // IAM's policy language
			if found := day.FindStringSubmatch(line); found != nil {
				t.Errorf("%s:%d has the date %s: say what is so today, and leave history to commits", page, i+1, found[1]+found[2])
			}
		}
	}
}

// A table needs a head and a ruler. Without them, as after an empty line within a table, its rows show as text with bars.
func TestPages_TablesHaveHeads(t *testing.T) {
	tables := 0
	for _, page := range files(t, ".md") {
		lines := strings.Split(read(t, page), "\n")
		printed, within := false, false
		for i, line := range lines {
			if strings.HasPrefix(line, "```") {
				printed = !printed
			}
			row := !printed && strings.HasPrefix(line, "|")
			if row && !within {
				tables++
				if i+1 == len(lines) || !ruler.MatchString(lines[i+1]) {
					t.Errorf("%s:%d begins a table without a head: %s", page, i+1, line)
				}
			}
			within = row
		}
	}
	if tables < 30 {
		t.Errorf("only %d tables were found", tables)
	}
}

// testCommand is a command that runs some tests of one package.
var testCommand = regexp.MustCompile(`go test (\.[\w./-]*) (?:-\S+ )*-run[ =]'?([\w^$|]+)`)

// go test passes if -run selects nothing, so a command in a page or comment would outlive its test.
func TestPages_RunCommandsSelectATest(t *testing.T) {
	testFunc := regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)
	commands := 0
	for _, path := range files(t, ".md", ".go", ".yaml") {
		for _, m := range testCommand.FindAllStringSubmatch(read(t, path), -1) {
			commands++
			pattern := regexp.MustCompile(m[2])
			sources, _ := filepath.Glob(m[1] + "/*_test.go")
			selected := slices.ContainsFunc(sources, func(source string) bool {
				return slices.ContainsFunc(testFunc.FindAllStringSubmatch(read(t, source), -1),
					func(name []string) bool { return pattern.MatchString(name[1]) })
			})
			if !selected {
				t.Errorf("%s shows %q, which runs no test", path, m[0])
			}
		}
	}
	if commands < 10 {
		t.Errorf("only %d commands were found", commands)
	}
}
