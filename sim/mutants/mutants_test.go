package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestParseMutant_ReadsTheHead(t *testing.T) {
	m, err := parseMutant("Row 7 (etcd 6558): in the order of a map.\nPromise: replica equality.\nFrom: 203\nTest: ./node -run TestX\n\n@@ f\n+ return\n")
	if err != nil {
		t.Fatal(err)
	}
	if m.subject != "Row 7 (etcd 6558): in the order of a map." || m.promise != "replica equality." || m.from != 203 || m.test.pkg != "./node" || m.test.run != "TestX" {
		t.Errorf("got %+v", m)
	}
	for _, wrong := range []string{"Row 7.\n\n@@ f\n+ return", "Promise: x\n\n@@ f\n+ return", "Row 7.\nPromise: x\n", "Row 7.\nPromise: x\nFrom: y\n\n@@ f\n+ return", "Row 7.\nPromise: x\nCheck: speed\n\n@@ f\n+ return"} {
		if m, err := parseMutant(wrong); err == nil {
			t.Errorf("%q is taken for %+v", wrong, m)
		}
	}
}

func TestWriteScore_KeepsTheLinesOfOthers(t *testing.T) {
	mutants := []mutant{{name: "01-a"}, {name: "02-b"}, {name: "03-c"}, {name: "04-d"}, {name: "05-e"}}
	kept := map[string]result{
		"01-a": {Caught: true, By: "leases", Alone: true, Seeds: 3, Size: "3/2/1"},
		"02-b": {Seeds: 400},
		"05-e": {Caught: true, By: "the test TestX"},
	}
	path := filepath.Join(t.TempDir(), "score.txt")
	if err := os.WriteFile(path, []byte("01 7 old\n03 5 - locks\n09 1 gone\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := writeScore(path, mutants, kept); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if want := scoreHead + "01 3 3/2/1 leases *\n02 400 - NOT CAUGHT\n03 5 - locks\n04 not tried\n05 - - TestX\n"; string(got) != want {
		t.Errorf("the score is\n%s\nwant\n%s", got, want)
	}
}

func TestIsSmall(t *testing.T) {
	for size, want := range map[string]bool{
		"3/6/3": true, "1/0/0": true, "5/0/0": false, "3/7/0": false, "3/0/4": false,
		"3/0/0+lag": false, "?": false,
	} {
		if isSmall(size) != want {
			t.Errorf("%s is small: %v", size, !want)
		}
	}
}

// Who reads that a failure stays large wants to know whether that is the bug's nature.
func TestMutants_SayWhatALargeFailureNeeds(t *testing.T) {
	mutants, err := readMutants(".")
	if err != nil {
		t.Fatal(err)
	}
	score, err := os.ReadFile("score.txt")
	if err != nil {
		t.Fatal(err)
	}
	sizes := make(map[string]string)
	for line := range strings.Lines(string(score)) {
		if words := strings.Fields(line); len(words) > 3 && words[2] != "-" {
			sizes[words[0]] = words[2]
		}
	}
	for _, m := range mutants {
		number, _, _ := strings.Cut(m.name, "-")
		if size, known := sizes[number]; known && !isSmall(size) && m.needs == "" {
			t.Errorf("%s shrinks to %s only: say why in a line \"Needs:\" of its head", m.name, size)
		}
	}
}
