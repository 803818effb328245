package links

import (
	"errors"
	"slices"
	"testing"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

const testCluster = 77

// formats is what a member says that reads up to a version, in a cluster that has come to another.
func formats(reads, needs format.Version) port.Formats {
	return port.Formats{Reads: format.Range{Oldest: format.Oldest, Newest: reads}, Needs: needs}
}

func TestPeers_JudgesHandshakes(t *testing.T) {
	p := NewPeers(Self{ID: 1, Cluster: testCluster, ServesMemberList: true,
		ServesReplacement: true})
	says := formats(2, 2)
	good := Self{ID: 2, Cluster: testCluster}.NewHandshake(1, Accepted, says)
	if got := p.CheckHandshake(good, says); got != UnknownMember {
		t.Errorf("before Set: %v", got)
	}
	p.Set([]port.Peer{{ID: 1}, {ID: 2}, {ID: 3, Removed: true}})
	for _, c := range []struct {
		name   string
		change func(g *Handshake)
		want   Verdict
	}{
		{"a member", func(*Handshake) {}, Accepted},
		{"an older build that has a version in common", func(g *Handshake) { g.Version, g.Oldest, g.Formats = 3, 1, formats(14, 2) }, Accepted},
		{"a newer build that has none", func(g *Handshake) { g.Version, g.Oldest = 99, 98 }, WrongVersion},
		{"another cluster", func(g *Handshake) { g.Cluster++ }, WrongCluster},
		{"somebody who looks for another member", func(g *Handshake) { g.To = 4 }, WrongTarget},
		{"who was removed", func(g *Handshake) { g.From = 3 }, RemovedMember},
		{"who is not known yet", func(g *Handshake) { g.From = 4 }, URLsRequested},
		{"who does not read what is needed", func(g *Handshake) { g.Formats = formats(1, 1) }, WrongFormat},
		{"the same, not known yet", func(g *Handshake) { g.From, g.Formats = 4, formats(1, 1) }, WrongFormat},
		{"who asks about the cluster", func(g *Handshake) { g.Cluster, g.From, g.To = 0, 0, 0 }, MemberListRequest},
		{"who has lost its data", func(g *Handshake) { g.Verdict, g.To = ReplacementRequest, 0 }, ReplacementRequest},
	} {
		g := good
		c.change(&g)
		if got := p.CheckHandshake(g, says); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// What is kept when the members change: whoever stays, and guests.
func TestPeers_Set(t *testing.T) {
	p := NewPeers(Self{ID: 1, Cluster: testCluster})
	check := func(list []port.Peer, wantLeft []port.MemberID, wantStay ...port.MemberID) {
		t.Helper()
		left, stay := p.Set(list)
		var ids []port.MemberID
		for _, q := range stay {
			ids = append(ids, q.ID)
		}
		if !slices.Equal(left, wantLeft) || !slices.Equal(ids, wantStay) {
			t.Errorf("%v have left and %v are there, want %v and %v", left, ids, wantLeft, wantStay)
		}
	}
	check([]port.Peer{{ID: 1}, {ID: 2}, {ID: 3}}, nil, 2, 3)
	if !p.AddUnlisted(4) || !p.AddUnlisted(5) || !p.AddUnlisted(5) || !p.AddUnlisted(2) {
		t.Error("a guest is not taken in")
	}
	check([]port.Peer{{ID: 1}, {ID: 2}, {ID: 5, Removed: true}}, []port.MemberID{3, 5}, 2)
	if p.AddUnlisted(5) || p.RemoveUnlisted(2) || !p.RemoveUnlisted(4) || p.RemoveUnlisted(4) {
		t.Error("one that was removed is taken in, a member is dismissed, or a guest is not")
	}
	p.AddUnlisted(6)
	check([]port.Peer{{ID: 6}}, []port.MemberID{2}, 6)
	if p.RemoveUnlisted(6) {
		t.Error("a member that was a guest is dismissed")
	}
	taken := 0
	for id := port.MemberID(100); id < 200; id++ {
		if p.AddUnlisted(id) {
			taken++
		}
	}
	if taken != maxUnlistedPeers {
		t.Errorf("%d guests are taken in, want %d", taken, maxUnlistedPeers)
	}
}

func TestSelf_JudgesAnswers(t *testing.T) {
	self, says := Self{ID: 1, Cluster: testCluster}, formats(2, 2)
	good := Self{ID: 2, Cluster: testCluster}.NewHandshake(1, Accepted, says)
	for _, c := range []struct {
		name   string
		change func(g *Handshake)
		known  bool
		want   Failure // 0: messages may go there
	}{
		{"the peer", func(*Handshake) {}, true, 0},
		{"the peer, which does not know this member yet", func(g *Handshake) { g.Verdict = URLsRequested }, true, 0},
		{"the peer, which knows that this member was removed", func(g *Handshake) { g.Verdict = RemovedMember }, true, Rejected},
		{"the peer, whose build is too new", func(g *Handshake) { g.Version, g.Oldest = 99, 98 }, true, Rejected},
		{"the peer, whose build is too old", func(g *Handshake) { g.Formats = formats(1, 1) }, true, Rejected},
		{"another member", func(g *Handshake) { g.From, g.Verdict = 3, WrongTarget }, false, OtherMember},
		{"another member that takes this one in", func(g *Handshake) { g.From = 3 }, false, OtherMember},
		{"another cluster", func(g *Handshake) { g.Cluster, g.Verdict = 1, WrongCluster }, false, OtherMember},
		{"the peer, which takes this member for another", func(g *Handshake) { g.To = 3 }, true, OtherMember},
	} {
		g := good
		c.change(&g)
		known, err := self.CheckResponse(2, g, says)
		var refusal *Refusal
		var why Failure
		if errors.As(err, &refusal) {
			why = refusal.Why
		}
		if known != c.known || why != c.want || (err == nil) != (c.want == 0) {
			t.Errorf("%s: known %v, error %v; want %v and failure %v", c.name, known, err, c.known, c.want)
		}
	}
}
