package main

import (
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestUpgrade_HoldsAndReleasesTheFormat(t *testing.T) {
	suite.Long(t, suite.RealTime)
	endpoints, _ := startMembers(t)
	u := undoing{t, endpoints[0], nil}
	for _, step := range []string{"begin", "begin", "finish", "finish"} {
		awaitOutput(t, "The data format is ", endpoints[0], "upgrade", step)
		status := u.ctl("endpoint", "status", "-w=fields")
		if strings.Contains(status, `"DowngradeEnabled" : true`) != (step == "begin") {
			t.Errorf("after %s:\n%s", step, status)
		}
	}
	awaitOutput(t, "the server is etcd", answering(t, nil), "upgrade", "begin")
}

func TestUnknownSubcommand_Fails(t *testing.T) {
	for command, want := range map[string]int{
		"upgrade start": exitError, "follow stop": exitError,
		"upgrade": exitSuccess, "follow --help": exitSuccess,
		"member start": exitError,
	} {
		a, stdout, stderr := inProcess("detcdctl")
		got := a.run(strings.Fields(command))
		if got != want || strings.Contains(stderr.String(), "unknown command") != (want != 0) {
			t.Errorf("%s: exit %d, want %d: %s%s", command, got, want, stdout, stderr)
		}
	}
}
