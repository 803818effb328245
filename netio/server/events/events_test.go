package events

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

func logOf(l *List) port.Logger { return logging.NewPort(zap.New(l.Core())) }

func wantTexts(t *testing.T, l *List, want ...string) {
	t.Helper()
	var got []string
	for _, e := range l.All() {
		got = append(got, e.GetText())
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A reworded log line would silently stop being an event.
func TestRules_MatchTheServerLog(t *testing.T) {
	var source strings.Builder
	for _, dir := range []string{"node", "netio"} {
		err := filepath.WalkDir("../../../"+dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") ||
				filepath.Base(path) == "rules.go" {
				return err
			}
			text, err := os.ReadFile(path)
			source.Write(text)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	joined := regexp.MustCompile(`"\s*\+\s*"`).ReplaceAllString(source.String(), "")
	for _, r := range rules {
		// This line is composed of two constants.
		prefix := strings.TrimPrefix(r.prefix, "transferring leadership because ")
		if !strings.Contains(joined, `"`+prefix) {
			t.Errorf("no log line begins with %q", r.prefix)
		}
	}
}

func TestList_HasNoTextOfAnError(t *testing.T) {
	l := NewList()
	private := errors.New("get s3://PRIVATE/x: AccessDenied")
	for _, r := range rules {
		logOf(l).Log(port.Warn, r.prefix, "error", private, "files", "PRIVATE", "url", "PRIVATE",
			"object", "PRIVATE", "name", "PRIVATE", "file", "PRIVATE", "short-of", "PRIVATE")
	}
	if all := fmt.Sprint(l.All()); strings.Contains(all, "PRIVATE") || !strings.Contains(all, "denied") {
		t.Error(all)
	}
}

func TestList_KeepsRareEventsBesideAFlappingPeer(t *testing.T) {
	l := NewList()
	log := logOf(l)
	log.Log(port.Info, "starting member")
	log.Log(port.Info, "connected to a peer", "remote-peer-id", port.MemberID(0xa))
	for range 3 {
		log.Log(port.Warn, "aborted sending a snapshot; will retry", "to", port.MemberID(0xa),
			"reason", "it keeps too much")
	}
	wantTexts(t, l, "started", "aborted the snapshot for {a}: it keeps too much")
	for range maxPerKind {
		log.Log(port.Warn, "lost the connection to a peer", "remote-peer-id", port.MemberID(0xa))
		log.Log(port.Info, "connected to a peer", "remote-peer-id", port.MemberID(0xa))
	}
	if all := l.All(); len(all) != 3+maxPerKind || all[1].GetRepeats() != 2 ||
		all[2].GetKind() != "omitted" || all[2].GetRepeats() != maxPerKind-1 {
		t.Errorf("%d events, which begin with %v", len(all), all[:3])
	}
}

func TestObserver_ExplainsElections(t *testing.T) {
	follows := func(leader port.MemberID, term uint64) core.RaftState {
		return core.RaftState{Term: term, Leader: leader, Role: core.Follower}
	}
	leads := core.RaftState{Term: 3, Leader: 1, Role: core.Leader}
	candidate := core.RaftState{Term: 3, Role: core.Candidate}
	for want, c := range map[string]struct {
		logged string
		next   []core.RaftState
	}{
		": {2} was silent for an election timeout": {"", []core.RaftState{follows(0, 2), candidate, leads}},
		": {2} handed leadership over":             {"", []core.RaftState{candidate, leads}},
		": {2} exited or was killed":               {"the leader's process exited", []core.RaftState{follows(0, 2), candidate, leads}},
		// The report was false, and the leader went on.
		"": {"the leader's process exited",
			[]core.RaftState{follows(0, 2), follows(2, 2), follows(0, 3), leads}},
	} {
		l := NewList()
		o := l.Observer(1, &config.Member{PreVote: true, ElectionTimeout: time.Hour},
			core.NopObserver{})
		o.RoleChanged(follows(2, 2))
		logOf(l).Log(port.Info, c.logged)
		for _, s := range c.next {
			o.RoleChanged(s)
		}
		wantTexts(t, l, "{2} leads term 2", "{1} was elected leader in term 3"+want)
	}
}

func TestCheckAlarms(t *testing.T) {
	l := NewList()
	full := []*pb.AlarmMember{{MemberID: 0xa, Alarm: pb.AlarmType_NOSPACE}}
	l.CheckAlarms([]*pb.AlarmMember{{Alarm: pb.AlarmType_CORRUPT}}, 0)
	l.CheckAlarms(full, 2_000_000)
	l.CheckAlarms(full, 0)
	wantTexts(t, l, "CORRUPT alarm was active when this member started",
		"NOSPACE alarm of {a} was raised: the data has reached the quota of 2.0 MB, so writes "+
			"that add data are rejected",
		"CORRUPT alarm was cleared")
}

func TestObserver_ForgetsATransferThatFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewList()
		o := l.Observer(1, &config.Member{ElectionTimeout: time.Second}, core.NopObserver{})
		o.RoleChanged(core.RaftState{Term: 2, Leader: 1, Role: core.Leader})
		logOf(l).Log(port.Info, "leadership transfer starting")
		time.Sleep(2 * time.Second)
		o.RoleChanged(core.RaftState{Term: 3, Leader: 2, Role: core.Follower})
		wantTexts(t, l, "{1} was elected leader in term 2", "{2} was elected leader in term 3")
	})
}

func TestList_OmitsTheChangesThatAJoiningMemberReplays(t *testing.T) {
	l := NewList()
	logOf(l).Log(port.Info, "added member", "added-peer-id", port.MemberID(1))
	logOf(l).Log(port.Info, "published local member to cluster")
	logOf(l).Log(port.Info, "added member", "added-peer-id", port.MemberID(2))
	wantTexts(t, l, "{2} was added")
}

func TestList_HasEveryError(t *testing.T) {
	l := NewList()
	log := logOf(l)
	log.Log(port.Warn, "a warning without a rule")
	log.Log(port.Error, "rejecting a peer", "member", port.MemberID(0xa), "why", "PRIVATE")
	log.Log(port.Error, "failed", "member", "PRIVATE", "error", errors.New("PRIVATE: no space left"))
	wantTexts(t, l, "rejecting a peer (member {a})", "failed: the disk is full")
	if e := l.All()[0]; e.GetKind() != "error" || !e.GetProblem() {
		t.Errorf("got %v", e)
	}
}

func TestList_NamesTheScarceResource(t *testing.T) {
	l := NewList()
	for _, shortage := range []string{"memory: PRIVATE", "disk: PRIVATE"} {
		logOf(l).Log(port.Warn, "this member is low on memory or disk space", "short-of", shortage)
	}
	wantTexts(t, l, "is low on memory", "is low on disk space")
}

func TestList_HasAReturnOverThePeersConnection(t *testing.T) {
	l := NewList()
	for _, message := range []string{"peer is unreachable",
		"cannot dial peer; sending messages over its inbound connection", "connected to a peer"} {
		logOf(l).Log(port.Warn, message, "remote-peer-id", port.MemberID(0xa))
	}
	wantTexts(t, l, "cannot reach {a}", "reconnected to {a}")
	if l.All()[1].GetProblem() {
		t.Error("the return is a problem")
	}
}
