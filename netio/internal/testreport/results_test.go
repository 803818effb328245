package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestReport_CountsEachTestOnceAndExplainsSkips(t *testing.T) {
	all := results{}
	for _, phase := range [][]string{
		{"Flaky fail", "Flaky pass", "Race pass", "Crash pause", "Later skip needs -x"},
		{"Race fail", "Later pass", "Mount skip needs root", "Long skip run by make runbooks"},
	} {
		var events []byte
		for _, test := range phase {
			name, rest, _ := strings.Cut(test, " ")
			action, reason, _ := strings.Cut(rest, " ")
			const event = `{"Package":"p","Test":%q,"Action":%q,"Output":%q}`
			events = fmt.Appendf(events, event, name, "run", "")
			events = fmt.Appendf(events, event, name, "output", "    a_test.go:1: "+reason+"\n")
			events = fmt.Appendf(events, event, name, action, "")
		}
		if err := all.add(events); err != nil {
			t.Fatal(err)
		}
	}
	const want = `
SKIPPED ON THIS MACHINE: needs root
  p Mount

Skipped: run by make runbooks
  p Long

2 passed, 2 failed, 2 skipped
`
	var got strings.Builder
	if lacking := all.print(&got); lacking != 1 || got.String() != want {
		t.Errorf("%d skips would fail CI, want 1; report:%s\nwant:%s", lacking, &got, want)
	}
}
