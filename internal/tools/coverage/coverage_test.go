package main

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const source = `package a

func Served(ok bool) {
	if !ok {
		panic("bug")
	}
	if ok {
		println()
		println()
	}
}

func (t *T[K]) Inlined() { println() }

func Tool() { println() }
`

const sampleProfile = `mode: set
` + module + `cmd/detcd-sim/main.go:1.1,2.1 9 0
` + module + `node/a/a.go:3.22,4.9 1 1
` + module + `node/a/a.go:4.9,5.15 1 0
` + module + `node/a/a.go:7.2,7.8 1 1
` + module + `node/a/a.go:7.8,10.3 2 0
` + module + `node/a/a.go:13.26,13.39 1 0
` + module + `node/a/a.go:15.13,15.26 1 0
`

func sampleBlocks(t *testing.T) []block {
	t.Helper()
	blocks, err := readProfile(strings.NewReader(sampleProfile))
	if err != nil {
		t.Fatal(err)
	}
	executable := "\x00" + module + "node/a.Served\x00" +
		module + "node/a.(*T[go.shape.[]int]).Inlined\x00"
	sources := fstest.MapFS{"node/a/a.go": {Data: []byte(source)}}
	if err := classify(blocks, sources, linkedFunctions([]byte(executable))); err != nil {
		t.Fatal(err)
	}
	return blocks
}

func TestClassify_CountsApartByTheRule(t *testing.T) {
	var got []exclusion
	for _, b := range sampleBlocks(t) {
		got = append(got, b.exclusion)
	}
	want := []exclusion{counted, assertion, counted, counted, counted, toolsOnly}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWriteUnreached_ListsTheLargestBlockFirst(t *testing.T) {
	var got strings.Builder
	writeUnreached(&got, having(sampleBlocks(t), counted))
	const want = "node/a/a.go: 3 of 5\n" +
		"    2  node/a/a.go:7-10  Served\n    1  node/a/a.go:13-13  T.Inlined\n"
	if got.String() != want {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}

func TestBelowShares(t *testing.T) {
	packages := byPackage(sampleBlocks(t))
	for recorded, want := range map[string]string{
		formatShares(packages):   "",
		"node/a 40\n":            "",
		"node/a 41\n":            "runs reach 40.0% of node/a, below its share of 41%",
		"# a comment\n":          "node/a has no recorded share",
		"node/a 40\nnode/b 90\n": "node/b has a share, but is not in the simulator",
	} {
		if got := strings.Join(belowShares(packages, recorded), "; "); got != want {
			t.Errorf("%q: got %q, want %q", recorded, got, want)
		}
	}
}
