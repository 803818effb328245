package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/build"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/statemachine/format"
)

func TestNotes_AreForPeopleOnly(t *testing.T) {
	suite.Long(t, suite.RealTime)
	endpoints, _ := startMembers(t)
	address := endpoints[0]
	awaitOutput(t, "added", address, "member", "add", "new", "--peer-urls=http://"+refusing(t))
	for command, note := range map[string]string{
		"member list":     "is a pending voter",
		"endpoint status": fmt.Sprintf("%s with data format %d", build.Version, format.Newest),
	} {
		args := strings.Fields(command)
		if got := awaitOutput(t, note, address, args...); strings.Count(got, note) != 1 {
			t.Errorf("%s: want one note:\n%s", command, got)
		}
		_, stdout, stderr := undoing{t, address, nil}.try(args...)
		parsed := stdout + stderr + terminalOutput(address, append(args, "-w=json")...)
		if strings.Contains(parsed, note) {
			t.Errorf("%s: a script gets the note:\n%s", command, parsed)
		}
	}
}
