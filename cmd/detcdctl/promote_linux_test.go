package main

import (
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

func TestFollow_AnInterruptedPromotionExpires(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source, shadow := following(t)
	r, typing := promoteOnTerminal(t, shadow, "--deadline=8s")
	r.says(stopThem, 1)
	typing("\x03")
	r.ends(exitInterrupted, "expires")
	shadow.comesTo("follow status", exitSuccess, "Cancelled:", "deadline")
	source.comesTo("put k w", exitSuccess)
	shadow.begin("get k").ends(exitSuccess, "k\nw\n")
}

func TestFollow_WritesBehindTheShadowsBackAreNotLost(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source, shadow := following(t)
	promote := shadow.begin("follow promote --yes")
	promote.says(stopThem, 1)
	shadow.kill()
	source.begin("alarm disarm").ends(exitSuccess)
	source.begin("put k unseen").ends(exitSuccess)
	source.kill()
	shadow.start()
	promote.ends(exitError, "may have accepted more writes", "start it", "--force")
	shadow.begin("follow promote --yes --stopped=all").ends(exitError, "cancelled")
	source.start()
	shadow.comesTo("get k", exitSuccess, "k\nunseen\n")
	source.begin("put k w").ends(exitSuccess)
}

func TestFollow_AMemberThatNeverRefusesIsAttested(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source, shadow := following(t)
	shadow.begin("follow promote --yes --stopped=m0").ends(exitError, "not frozen")
	r, typing := promoteOnTerminal(t, shadow)
	r.says(stopThem, 1)
	typing("\x03")
	r.ends(exitInterrupted)
	source.kill()
	mute, err := net.Listen("tcp", strings.TrimPrefix(source.endpoints(), "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer mute.Close()
	shadow.comesTo("follow status", exitSuccess, "frozen: ", "--stopped=m0")
	shadow.begin("follow promote --yes --stopped=m9").ends(exitBadArgs, "matches 0 members")
	shadow.begin("follow promote --yes --stopped=m0").ends(exitSuccess, "Promoted")
	shadow.begin("put k w -w json").ends(exitSuccess, `"revision":3,`)
	shadow.begin("get k --rev=2").ends(exitSuccess, "k\nv\n")
}

// A killed pod refuses connections at first, and loses its address while the operator reads.
func TestFollow_ThePromptReportsWhatChanges(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source, shadow := following(t)
	r, _ := promoteOnTerminal(t, shadow)
	r.says(stopThem, 1)
	source.kill()
	r.says("Type yes: ", 1)
	mute, err := net.Listen("tcp", strings.TrimPrefix(source.endpoints(), "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer mute.Close()
	r.says("--stopped=all", 2)
	shadow.begin("follow promote --yes --stopped=all").ends(exitSuccess, "Promoted")
	r.ends(exitSuccess, "Promoted")
	shadow.begin("put k w -w json").ends(exitSuccess, `"revision":3,`)
}

func TestFollow_PromoteDoesNotWaitForeverForAQuorum(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newCluster(t, serverBinary(t), 1).start()
	shadow := newCluster(t, serverBinary(t), 2, "--follow="+source.endpoints()).start()
	source.begin("put k v").ends(exitSuccess)
	survivor := *shadow
	survivor.clients = shadow.clients[:1]
	survivor.comesTo("follow status", exitSuccess, ready, "2 (source: 2)")
	processtest.Kill(shadow.members[1])
	survivor.begin("follow promote --yes --deadline=3s").ends(exitError, "could not be renewed")
	source.begin("put k w").ends(exitSuccess)
}

func TestFollow_StatusCountsDownToTheDeadline(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	_, shadow := following(t)
	r, typing := promoteOnTerminal(t, shadow, "--deadline=100s")
	r.says(stopThem, 1)
	shadow.comesTo("follow status", exitSuccess, "Deadline:  in about 100 s")
	typing("\x03")
	r.ends(exitInterrupted)
	above97 := regexp.MustCompile(`about (100|99|98) s`)
	shadow.until("the time decreases", func() (bool, string) {
		status := shadow.comesTo("follow status", exitSuccess, "Deadline:")
		return !above97.MatchString(status), status
	})
}
