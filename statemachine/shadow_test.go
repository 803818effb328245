package statemachine

import (
	"bytes"
	"errors"
	"io"
	"os"
	"reflect"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// shadowed is a machine that follows. After each request it is made anew of its snapshot.
type shadowed struct {
	*Machine
	t *testing.T
}

func newShadowed(t *testing.T, phases ...logentry.Phase) *shadowed {
	s := &shadowed{New(), t}
	s.Apply(1, 2,
		&logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: 1},
			Raise: format.Shadows}, false)
	s.must(logentry.Follow{Kind: logentry.FollowBegin,
		Source: logentry.Source{Endpoints: []string{"http://a"}, Term: 7}})
	for _, to := range phases {
		s.must(s.toward(to))
	}
	return s
}

// toward is the request that leads to a phase.
func (s *shadowed) toward(to logentry.Phase) logentry.Follow {
	f := logentry.Follow{Kind: logentry.FollowTransition, Step: s.following.Step, To: to,
		Revision: s.Revision()}
	if to == logentry.Freezing {
		f.Kind = logentry.FollowPromote
	} else if to == logentry.Confirmed {
		f.Kind = logentry.FollowConfirm
	}
	return f
}

func (s *shadowed) request(r *pb.InternalRaftRequest) error {
	s.t.Helper()
	MemberCaller.Sign(r)
	index := s.index + 1
	batch := logentry.NewBatch(logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: index},
		[]*pb.InternalRaftRequest{r})
	e, err := logentry.Decode(batch.Encode(format.Shadows), format.Shadows)
	if err != nil {
		s.t.Fatal(err)
	}
	results, _ := s.Apply(index, 2, e, true)
	v := s.Publish()
	snapshot, _ := io.ReadAll(v.Snapshot())
	if s.Machine, err = Restore(bytes.NewReader(snapshot)); err != nil ||
		s.StateHash() != v.ScanStateHash() {
		s.t.Fatalf("the snapshot of entry %d is another state: %v", index, err)
	}
	return results[0].Err
}

func (s *shadowed) must(f logentry.Follow) {
	s.t.Helper()
	if err := s.request(f.Request()); err != nil {
		s.t.Fatalf("%v: %v", &f, err)
	}
}

func (s *shadowed) changes(c logentry.Changes) logentry.Follow {
	c.After = s.Revision()
	return logentry.Follow{Kind: logentry.FollowChanges, Changes: c}
}

func (s *shadowed) liveKeys() int {
	rd := s.keys.Reader()
	return rd.Len(mvcc.Live)
}

func followedPut(key string, create, mod, number int64) logentry.Followed {
	return logentry.Followed{KeyValue: store.KeyValue{Key: []byte(key), Value: []byte("v"), Create: create, Mod: mod,
		Number: number}}
}

func followedDelete(key string, mod int64) logentry.Followed {
	return logentry.Followed{KeyValue: store.KeyValue{Key: []byte(key), Mod: mod}}
}

func TestFollow_WhatDoesNotFitStopsItAndChangesNothing(t *testing.T) {
	fits := followedPut("b", 3, 3, 1)
	for name, list := range map[string][]logentry.Followed{
		"a gap":                  {followedPut("b", 4, 4, 1)},
		"a revision again":       {followedPut("b", 2, 2, 1)},
		"a version is missed":    {fits, followedPut("a", 2, 3, 3)},
		"a deletion is missed":   {fits, followedPut("a", 3, 3, 1)},
		"a creation is missed":   {fits, followedDelete("c", 3)},
		"a key is created twice": {fits, fits},
		"a change without a key": {followedPut("", 3, 3, 1)},
	} {
		s := newShadowed(t, logentry.Shadowing)
		s.must(s.changes(logentry.Changes{List: []logentry.Followed{followedPut("a", 2, 2, 1)}}))
		s.must(s.toward(logentry.Freezing))
		s.must(s.changes(logentry.Changes{List: list}))
		if f := s.following; f.Stopped == "" || f.Phase != logentry.Thawing ||
			s.Revision() != 2 || s.liveKeys() != 1 {
			t.Errorf("%s: revision %d with %d keys, %+v", name, s.Revision(), s.liveKeys(), f)
		}
		more := s.changes(logentry.Changes{List: []logentry.Followed{fits}})
		if err := s.request(more.Request()); !errors.Is(err, ErrStaleStep) {
			t.Errorf("%s: it goes on: %v", name, err)
		}
	}
}

func TestFollow_ARevisionInPiecesIsSeenWhole(t *testing.T) {
	s := newShadowed(t, logentry.Shadowing)
	piece := func(number int64, more bool, key string) logentry.Follow {
		return s.changes(logentry.Changes{Piece: number, More: more, List: []logentry.Followed{followedPut(key, 2, 2, 1)}})
	}
	s.must(piece(0, true, "of a former leader"))
	s.must(piece(0, true, "a"))
	if skips := piece(2, false, "c"); !errors.Is(s.request(skips.Request()), ErrStaleStep) {
		t.Error("a piece may be left out")
	}
	if s.must(piece(1, true, "b")); s.Revision() != 1 || s.liveKeys() != 0 {
		t.Errorf("a part is seen: revision %d, %d keys", s.Revision(), s.liveKeys())
	}
	if s.must(piece(2, false, "c")); s.Revision() != 2 || s.liveKeys() != 3 || s.staged.Len() != 0 {
		t.Errorf("revision %d, %d keys, %d pieces", s.Revision(), s.liveKeys(), s.staged.Len())
	}
}

func TestFollow_OwnAlarmsRefuseNothingOfTheSource(t *testing.T) {
	s := newShadowed(t, logentry.Shadowing)
	for _, kind := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
		raise := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: kind}
		if err := s.request(&pb.InternalRaftRequest{Alarm: raise}); err != nil {
			t.Fatal(err)
		}
	}
	if s.must(s.changes(logentry.Changes{List: []logentry.Followed{followedPut("a", 2, 2,
		1)}})); s.Revision() != 2 {
		t.Errorf("revision %d", s.Revision())
	}
}

func TestFollow_WritesAreRefusedUntilThePromotion(t *testing.T) {
	s := newShadowed(t)
	for _, to := range []logentry.Phase{logentry.Shadowing, logentry.Freezing, logentry.Frozen,
		logentry.Silent, logentry.Confirmed, logentry.Promoted} {
		for _, r := range []*pb.InternalRaftRequest{{Put: &pb.PutRequest{Key: []byte("k")}},
			{LeaseGrant: &pb.LeaseGrantRequest{ID: 1,
				TTL: 5}}, {AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "r"}}} {
			if err := s.request(r); err == nil || !strings.Contains(err.Error(), "http://a") {
				t.Errorf("while %v, %v: %v", s.following.Phase, r, err)
			}
		}
		if early := s.toward(logentry.Promoted); to != logentry.Promoted &&
			s.request(early.Request()) == nil {
			t.Fatalf("it is promoted before it is %v", to)
		}
		s.must(s.toward(to))
	}
	if err := s.request(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k")}}); err != nil {
		t.Error(err)
	}
	if s.following.TermOffset <= 7 ||
		s.request((&logentry.Follow{Kind: logentry.FollowAbort}).Request()) == nil {
		t.Errorf("%+v", s.following)
	}
}

// goldenShadow has something in each field and table that the format version Shadows has brought.
func goldenShadow(t *testing.T) *shadowed {
	s := newShadowed(t)
	leased := followedPut("a", 2, 5, 3)
	leased.Lease = 9
	s.must(s.changes(logentry.Changes{Copied: true, Compacted: 8, Head: 8,
		List: []logentry.Followed{leased, followedDelete("b", 8)}}))
	s.must(logentry.Follow{Kind: logentry.FollowUsers,
		Auth: logentry.ImportedAuth{Enabled: true, Revision: 4, TokenKey: []byte("key"),
			Users: []*authpb.User{{Name: []byte(RootName), Password: []byte("hash"),
				Roles: []string{RootName}}}}})
	s.must(logentry.Follow{Kind: logentry.FollowSurvey,
		Source: logentry.Source{Endpoints: []string{"http://a"}, ClusterID: 3, Term: 7,
			Members: []logentry.SourceMember{{ID: 1, Name: "a", Endpoint: "http://a"}}}})
	s.must(s.toward(logentry.Shadowing))
	s.must(logentry.Follow{Kind: logentry.FollowEqual, Step: 1, Revision: 8})
	s.must(logentry.Follow{Kind: logentry.FollowError, Text: "away"})
	s.must(s.changes(logentry.Changes{More: true,
		List: []logentry.Followed{followedDelete("a", 9)}}))
	return s
}

func TestFollow_FormatStays(t *testing.T) {
	snapshot, _ := io.ReadAll(goldenShadow(t).Publish().Snapshot())
	request := (&logentry.Follow{Kind: logentry.FollowChanges, Step: 1, To: logentry.Frozen,
		Revision: 2, Text: "t",
		Source: logentry.Source{Endpoints: []string{"e"}},
		Leases: []logentry.Lease{{ID: 3, TTL: 4}},
		Auth:   logentry.ImportedAuth{Revision: 5, Roles: []*authpb.Role{{Name: []byte("r")}}},
		Changes: logentry.Changes{After: 6,
			List: []logentry.Followed{followedPut("k", 7, 7, 1)}}}).Request()
	for path, made := range map[string][]byte{"testdata/snapshot-12.bin": snapshot,
		"testdata/follow-12.bin": request.ProtoReflect().GetUnknown()} {
		if kept, err := os.ReadFile(path); err != nil || !bytes.Equal(kept, made) {
			t.Errorf("%s is not what is written today (%v)", path, err)
		}
	}
}

func TestFollow_ARestoredShadowIsNone(t *testing.T) {
	s := goldenShadow(t)
	s.ResetClusterIdentity()
	if l, _ := s.Lease(9); s.following.Phase != logentry.NoShadow || s.staged.Len() > 0 ||
		l.TTL != UnknownTTL {
		t.Errorf("%+v, %d pieces, %+v", s.following, s.staged.Len(), l)
	}
}

func TestFollow_OnlyAnEmptyClusterBegins(t *testing.T) {
	s := &shadowed{New(), t}
	s.Apply(1, 2,
		&logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: 1},
			Raise: format.Shadows}, false)
	_ = s.request(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 1, TTL: 5}})
	if err := s.request((&logentry.Follow{Kind: logentry.FollowBegin}).Request()); !errors.Is(err,
		ErrNotEmpty) {
		t.Error(err)
	}
}

// The state may be an old one, of a promotion that was called off or carried through since.
func TestFollow_ANewClusterGoesOnWithNoPromotion(t *testing.T) {
	phases := []logentry.Phase{logentry.Shadowing, logentry.Freezing, logentry.Frozen,
		logentry.Silent, logentry.Confirmed}
	for n := 2; n <= len(phases); n++ {
		s := newShadowed(t, phases[:n]...)
		if s.RecoverAsNew(nil, nil); s.following.Phase != logentry.Thawing {
			t.Errorf("from %v it comes to %v", phases[n-1], s.following.Phase)
		}
	}
}

func TestFollow_SkippedRevisionsStopIt(t *testing.T) {
	s := newShadowed(t, logentry.Shadowing)
	if s.SkipRevisions(10); s.following.Stopped == "" {
		t.Error("it would go on without ten of the source's revisions")
	}
}

func TestFollow_ThePromotionIsStoredFromFormat13(t *testing.T) {
	s := newShadowed(t, logentry.Shadowing, logentry.Freezing, logentry.Frozen)
	source := logentry.Source{Members: []logentry.SourceMember{{ID: 5}}}
	s.must(logentry.Follow{Kind: logentry.FollowSurvey, Source: source})
	step := s.following.Step
	requests := []logentry.Follow{{Kind: logentry.FollowRenew, Revision: 4000}, {Kind: logentry.FollowPreflight, Text: "p"},
		{Kind: logentry.FollowAttest, Step: step, Source: source}, {Kind: logentry.FollowCancel, Step: step, Text: "c"}}
	before := s.following
	for _, r := range requests {
		if err := s.request(r.Request()); err == nil || !reflect.DeepEqual(s.following, before) {
			t.Errorf("%v has an effect in format 12: %v", &r, err)
		}
	}
	origin := logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: s.index + 1}
	s.Apply(s.index+1, 2, &logentry.Proposal{Origin: origin, Raise: format.FileNames}, false)
	s.must(logentry.Follow{Kind: logentry.FollowEqual, Step: step, Text: "d"})
	for _, r := range requests {
		s.must(r)
	}
	const want = "\x01p\x01d\x00\x01\xc0\x3e\x01c\x01\x05"
	if got := s.following.Promotion.append(nil); string(got) != want {
		t.Errorf("%+v is stored as %q", s.following.Promotion, got)
	}
}
