package main

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func TestParseMutant_ReadsTheHeader(t *testing.T) {
	m, err := parseMutant(`etcd issue 6558: leases expire in map order.
Invariant: replica equality.
From: 203
Test: -tags x ./node -run TestX -schedules=5

@@ f
+ return
`)
	if err != nil {
		t.Fatal(err)
	}
	test := &testCommand{"./node", "x", "TestX", "10m", []string{"-schedules=5"}}
	if m.subject != "etcd issue 6558: leases expire in map order." ||
		m.invariant != "replica equality." || m.from != 203 || !reflect.DeepEqual(m.test, test) {
		t.Errorf("got %+v with the test %+v", m, m.test)
	}
}

func TestParseMutant_RejectsMalformedHeaders(t *testing.T) {
	const edit = "\n@@ f\n+ return\n"
	for _, text := range []string{
		"A bug." + edit,
		"Invariant: x" + edit,
		"A bug.\nInvariant: x\n",
		"A bug.\nInvariant: x\nFrom: y" + edit,
		"A bug.\nInvariant: x\nCheck: speed" + edit,
		"A bug.\nInvariant: x\nTest: ./node" + edit,
		"A bug.\nInvariant: x\nTest: ./node -run" + edit,
	} {
		if m, err := parseMutant(text); err == nil {
			t.Errorf("%q is accepted as %+v", text, m)
		}
	}
}

func TestUpdateScore_KeepsWhatWasNotMeasured(t *testing.T) {
	var mutants []mutant
	for name := range strings.FieldsSeq("01-a 02-b 03-c 04-d 05-e 06-f 07-g") {
		mutants = append(mutants, mutant{name: name})
	}
	results := map[string]result{
		"01-a": {Caught: true, By: "leases", Alone: true, Kind: "disk", Kills: 1, Runs: 3, Size: "3/2/1"},
		"02-b": {Seeds: 400},
		"05-e": {Caught: true, By: "the test TestX"},
		"06-f": {Caught: true, By: "no panic", Kind: "whole", Kills: 2, Runs: 2},
		"07-g": {Caught: true, By: "locks", Kind: "catch-up", Kills: 1, Runs: 9},
	}
	const before = `01 disk 1/7 - old
03 whole 1/5 - locks
04 not tried
06 whole 1/2 1/0/0 no panic *
07 whole 1/2 1/0/0 no panic *
09 disk 1/1 - deleted
`
	const want = scoreHeader + `01 disk 1/3 3/2/1 leases *
02 - - - NOT CAUGHT
03 whole 1/5 - locks
04 not tried
05 - - - TestX
06 whole 2/2 1/0/0 no panic *
07 catch-up 1/9 - locks
`
	path := filepath.Join(t.TempDir(), "score.txt")
	if err := os.WriteFile(path, []byte(scoreHeader+before), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := updateScore(path, mutants, results); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("got %v\n%s\nwant\n%s", err, got, want)
	}
}

func TestSelection_Filter(t *testing.T) {
	var all []mutant
	for _, c := range [][2]string{{"1", "a.Sum"}, {"2", "b.Sum"}, {"3", "a.Sum"}, {"4", "gone"}} {
		all = append(all, mutant{name: c[0], edits: []edit{{decl: c[1], new: "x++"}}})
	}
	for sel, want := range map[selection]string{
		{}:                              "1234",
		{only: "[23]"}:                  "23",
		{packages: "./b"}:               "24",
		{packages: "a/...,b"}:           "1234",
		{packages: "./c"}:               "error",
		{untried: true}:                 "134",
		{shard: "2/2"}:                  "24",
		{packages: "./a", shard: "1/2"}: "14",
		{shard: "0/2"}:                  "error",
		{shard: "3/2"}:                  "error",
	} {
		selected, err := sel.filter(all, testSource(t), score{"2": {}})
		got := ""
		for _, m := range selected {
			got += m.name
		}
		if err != nil {
			got = "error"
		}
		if got != want {
			t.Errorf("%+v: got %s (%v), want %s", sel, got, err, want)
		}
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

// A large minimized failure is either inherent in the bug or a weakness of the shrinker.
func TestMutants_SayWhatALargeFailureNeeds(t *testing.T) {
	mutants, err := readMutants(".")
	if err != nil {
		t.Fatal(err)
	}
	sc, err := readScore("score.txt")
	if err != nil || len(sc) == 0 {
		t.Fatal("no score:", err)
	}
	for _, m := range mutants {
		if size := sc[m.number()].size; size != "" && !isSmall(size) && m.needs == "" {
			t.Errorf(`%s shrinks only to %s: explain why in a "Needs:" line`, m.name, size)
		}
	}
}
