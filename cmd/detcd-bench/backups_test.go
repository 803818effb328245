package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestBackups_DetcdIsComparedWithItself(t *testing.T) {
	jobs, err := jobsOf("-ops=backups -clients=4/2")
	if err != nil || len(jobs) != 1 {
		t.Fatalf("%v, error %v", jobs, err)
	}
	var outs []outcome
	for i, c := range (options{detcd: "d", etcd: "e", baseline: "b"}).contendersFor(jobs[0]) {
		if c.binary != "d" {
			t.Errorf("%v takes part", c)
		}
		round := []figure{countFigure("requests/s", float64(90+10*i), "requests/s")}
		outs = append(outs, newOutcome(3, jobs[0].workload, c.name, [][]figure{round}, ""))
	}
	line := workloadTable(outs).groups[0][0]
	if !slices.Contains(line, nameBackups) || !slices.Contains(line, "0.90 (0.90-0.90)") {
		t.Errorf("the first line is %q", line)
	}
}

func TestBytesIn_CountsAllFolders(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "log"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a", "log/b"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("123"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if n, err := dirSize(dir); n != 6 || err != nil {
		t.Errorf("%d bytes, error %v", n, err)
	}
}
