package main

import (
	"fmt"
	"io"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestRestore_AsksBeforeDeleting(t *testing.T) {
	suite.Long(t, suite.RealTime)
	address := startRecordingServer(t)
	u := undoing{t, address, connectAs(t, address, "")}
	target := fmt.Sprint("--to-revision=", u.do(clientv3.OpPut("k/old", "1")))
	for _, c := range []struct {
		typed, flag, piped string
		asks               bool
		exit               int
		want               string // the values afterwards
	}{
		{typed: "\n", asks: true, exit: exitError, want: "32"},
		{typed: "\x04", asks: true, exit: exitError, want: "32"},
		{typed: "y\n", asks: true, want: "1"},
		{flag: "--yes", want: "1"},
		{flag: "--keep-new", want: "31"},
		{flag: "--dry-run", want: "32"},
		{piped: "stdin", want: "1"},
		{piped: "stdout", want: "1"},
	} {
		u.do(clientv3.OpPut("k/old", "2"), clientv3.OpPut("k/new", "3"))
		person, terminal := processtest.Terminal(t)
		a, _, _ := inProcess("detcdctl")
		if c.piped != "stdin" {
			a.stdin = terminal
		}
		if c.piped != "stdout" {
			a.stdout = terminal
			a.terminal = true
		}
		if _, err := person.WriteString(c.typed + "no\n"); err != nil {
			t.Fatal(err)
		}
		exit := a.run(append(strings.Fields("restore k/ --prefix "+c.flag), target,
			"--endpoints="+address))
		terminal.Close()
		shown, _ := io.ReadAll(person) // ends with EIO
		asked := strings.Contains(string(shown), "0 restored, 1 updated, 1 deleted.\r\nThis deletes 1 key")
		got := strings.ReplaceAll(u.ctl("get", "k/", "--prefix", "--print-value-only"), "\n", "")
		if exit != c.exit || asked != c.asks || got != c.want {
			t.Errorf("%+v: exit %d, values %s, output:\n%s", c, exit, got, shown)
		}
	}
}
