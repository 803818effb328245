package main

import (
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// notYet is what a server says of calls that it does not have.
const notYet = "code = Unimplemented"

// looser is what detcd may answer otherwise than etcd: when a watch is cancelled because of compaction, etcd leaves the header's revision out.
var looser = []mask{{regexp.MustCompile(`"revision":\d+,("raft_term":\d+\},"Events":null,"CompactRevision":\d+,"Canceled":true)`), "$1"}}

// TestServer_AnswersAsStockEtcdDid runs the scripts with detcdctl against detcd and compares with the tapes: what stock etcdctl printed of stock
// etcd. Commands after one that detcd has no call for find another state and are not compared.
func TestServer_AnswersAsStockEtcdDid(t *testing.T) {
	suite.Long(t, suite.RealTime)
	skipWithoutSignals(t)
	server := serverBinary(t)
	for _, s := range stories {
		t.Run(string(s), func(t *testing.T) {
			t.Parallel()
			compareWithTape(t, s, server)
		})
	}
}

// played has what came of the stories with detcdctl against detcd, for all tests that compare it.
var played = map[story]*struct {
	sync.Mutex
	outcomes []outcome
}{commands: {}, users: {}}

func (s story) playOwn(t *testing.T, server string) []outcome {
	t.Helper()
	p := played[s]
	p.Lock()
	defer p.Unlock()
	if p.outcomes == nil {
		p.outcomes = play(t, s.tool(t), startServer(t, server, ""), s.steps(t), func(step, outcome) {})
	}
	return p.outcomes
}

func compareWithTape(t *testing.T, s story, server string) {
	t.Helper()
	tape, steps, outcomes := s.read(t), s.steps(t), s.playOwn(t, server)
	compared := 0
	for i, s := range steps {
		if s.live {
			continue
		}
		if strings.Contains(outcomes[i].Stderr, notYet) {
			break
		}
		want := tape[0].Outcome
		tape = tape[1:]
		want.Stdout = strings.ReplaceAll(withLeaseID(offTape(t, want.Stdout)), "127.0.0.1:"+portMark, "ADDRESS")
		want.Stderr = strings.ReplaceAll(want.Stderr, "127.0.0.1:"+portMark, "ADDRESS")
		compared++
		t.Run(s.name(), func(t *testing.T) { compare(t, loosely(outcomes[i]), loosely(want)) })
	}
	t.Logf("%d of %d commands compared", compared, len(steps))
	if compared < 100 {
		t.Errorf("only %d commands compared: has a service gone?", compared)
	}
}

func loosely(o outcome) outcome {
	o = masked(o)
	o.Stdout = replaced(o.Stdout, looser)
	return o
}
