package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// madeUp has two rounds of each figure that the page shows of a job: value, and a fifth more.
func madeUp(j job, contender string, value float64) outcome {
	rounds := make([][]figure, 2)
	_, rows := pageRows(j.workload)
	for _, r := range rows {
		for i := range rounds {
			rounds[i] = append(rounds[i], countFigure(r.figure, value*float64(5+i)/5, ""))
		}
	}
	return newOutcome(j.members, j.workload, contender, rounds, "")
}

var pages = []string{"README.md", "docs/benchmarks.md", "docs/sizing.md", "cmd/detcd-bench/README.md"}

// copyPages copies the pages to a new root, and adds a line to each generated section.
func copyPages(t *testing.T, line string) (root string) {
	t.Helper()
	root = t.TempDir()
	for _, page := range pages {
		if err := os.MkdirAll(filepath.Join(root, filepath.Dir(page)), 0o755); err != nil {
			t.Fatal(err)
		}
		text := strings.ReplaceAll(read(t, "../..", page), "<!-- end -->", line+"<!-- end -->")
		if err := os.WriteFile(filepath.Join(root, page), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// The real pages have a place for all that is measured, and none for anything else.
func TestWritePages_RenewsAllFigures(t *testing.T) {
	root := copyPages(t, "STALE\n")
	jobs, err := jobsOf("-report=" + root)
	if err != nil {
		t.Fatal(err)
	}
	var outs []outcome
	for _, j := range jobs {
		outs = append(outs, madeUp(j, nameDetcd, 300e6))
		if j.workload.kind() == "nosync" {
			outs = append(outs, newOutcome(1, j.workload, nameEtcd, [][]figure{nil}, "it broke"))
		} else if !j.withoutEtcd {
			outs = append(outs, madeUp(j, nameEtcd, 100))
		}
	}
	grayJobs, err := jobsOf("-ops=gray -report=" + root)
	if err != nil {
		t.Fatal(err)
	}
	var rows []grayRow
	for _, j := range grayJobs {
		runs := runsOf(grayCell{All: grayCounts{FailedPuts: 6}, Median: 2e6})
		rows = append(rows, grayRow{
			grayLoad: j.workload.(grayLoad), runs: map[string][]grayResult{nameDetcd: runs}})
	}
	// This comes first, so that writePages must keep what it has written.
	if err := writeGrayPages(root, environment{}, rows); err != nil {
		t.Fatal(err)
	}
	if err := writePages(root, environment{commit: "abc1234", disk: "a good one"}, outs); err != nil {
		t.Fatal(err)
	}
	for i, wants := range [][]string{
		{"| member memory, 1,000,000 keys | 330,000,000 | 110 |\n", "\n## Documentation\n",
			grayHeadlinePrefix + " 6 | not run |\n"},
		{
			grayHeadlinePrefix + " 6 | not run |\n",
			"Commit abc1234", "a good one", "| puts/s, 100 clients | 330,000,000 | 110 | 18% / 18% |\n",
			"| puts/s, 100 clients, random values | 330,000,000 | 110 | 18% / 18% |\n",
			"| snapshot, 10,000,000 keys | 330,000,000 | not run |\n",
			"fsync` | 330,000,000 | failed |",
		},
		{"| 10,000 | 330,000,000 | 1 GiB | 330,000,000 | 330,000,000 |\n", "\n## Tuning\n"},
		{"| no fault | 6 / not run | 0 / not run | 2 ms /"},
	} {
		text := read(t, root, pages[i])
		if strings.Contains(text, "STALE") {
			t.Errorf("%s has a place that nothing is written to", pages[i])
		}
		for _, want := range wants {
			if !strings.Contains(text, want) {
				t.Errorf("%s lacks %q", pages[i], want)
			}
		}
	}
}

func TestWritePages_KeepsTheTablesThatAreNotSelected(t *testing.T) {
	root := copyPages(t, "")
	jobs, err := jobsOf("-tables=calls -report=" + root)
	if err != nil {
		t.Fatal(err)
	}
	var outs []outcome
	for _, j := range jobs {
		outs = append(outs, madeUp(j, nameDetcd, 300e6))
	}
	if err := writePages(root, environment{commit: "abc1234"}, outs); err != nil {
		t.Fatal(err)
	}
	// The table has seven rows for each kind of values, and a caption. Three rows are headlines.
	for i, want := range []int{3, 2*7 + 1, 0, 0} {
		before := read(t, "../..", pages[i])
		after := read(t, root, pages[i])
		changed := 0
		for line := range strings.Lines(after) {
			if !strings.Contains(before, line) {
				changed++
			}
		}
		if changed != want || strings.Count(after, "\n") < strings.Count(before, "\n") {
			t.Errorf("%s has %d new lines, want %d:\n%s", pages[i], changed, want, after)
		}
	}
}

func TestGrayTotals_OmitCells(t *testing.T) {
	got := grayTotals("- first pair\n  - a cell\n- second pair\n")
	if got != "- first pair\n- second pair\n" {
		t.Errorf("got %q", got)
	}
}

func TestFill_SaysWhichPlaceIsMissing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(path, []byte("By hand.\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := replaceSections(path, map[string]string{"lease": "figures"})
	if err == nil || !strings.Contains(err.Error(), "<!-- bench lease -->") {
		t.Errorf("error %v", err)
	}
}

func read(t *testing.T, dir, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
