package main

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestReport_CountsEachTestOnceAndExplainsSkips(t *testing.T) {
	all := newReport()
	for _, run := range [][]string{
		{"Race pass", "Crash pause", "Later skip long test: x", "Mount skip long test: x"},
		{"Race fail", "Later pass", "Mount skip needs root", "Runbook skip run by make runbooks"},
		{"Slow skip long test: x", "Odd pass known to be flaky: etcd times out"},
	} {
		var events []byte
		for _, test := range run {
			name, rest, _ := strings.Cut(test, " ")
			action, reason, _ := strings.Cut(rest, " ")
			const event = `{"Package":"p","Test":%q,"Action":%q,"Output":%q}`
			events = fmt.Appendf(events, event, name, "run", "")
			events = fmt.Appendf(events, event, name, "output", "    a_test.go:1: "+reason+"\n")
			events = fmt.Appendf(events, event, name, action, "")
		}
		r := newEventReader(io.Discard)
		if err := r.read(bytes.NewReader(events)); err != nil {
			t.Fatal(err)
		}
		all.merge(r.report)
	}
	const want = `
SKIPPED ON THIS MACHINE: needs root
  p Mount

Skipped: run by make runbooks
  p Runbook

Skipped: 1 long tests, which ` + "`make test-rest`" + ` runs

Marked as flaky:
  p Odd: etcd times out

FAILED:
  test     p Crash
  test     p Race

2 passed, 2 failed, 3 skipped
`
	var got strings.Builder
	if lacking := all.print(&got); lacking != 1 || got.String() != want {
		t.Errorf("%d skips would fail CI, want 1; report:%s\nwant:%s", lacking, &got, want)
	}
}
