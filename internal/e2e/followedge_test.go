package e2e

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
)

// savedAt takes a snapshot of a member.
func savedAt(t *testing.T, m *member) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "backup.db")
	runs(t, etcdctlBinary, "--endpoints="+m.client, "snapshot", "save", file)
	return file
}

func (s *shadowOf) statusNow() *inspectpb.ShadowStatus {
	return s.await("a status", func(*inspectpb.ShadowStatus) bool { return true })
}

// etcdutl leaves a row without a key, which no compaction removes, and which HashKV counts.
func TestFollow_ASourceWhoseRevisionWasOnceBumped(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	old, source := newSource(t, 1).startAll(), newSource(t, 1)
	putSome(t, old, "early", 5)
	m := source.members[0]
	runs(t, stockUtl(t), "snapshot", "restore", savedAt(t, old.members[0]), "--data-dir", m.dir,
		"--name", m.name, "--initial-cluster", m.name+"="+m.peerURL(),
		"--initial-advertise-peer-urls", m.peerURL(),
		"--bump-revision=1000", "--mark-compacted")
	putSome(t, source.startAll(), "late", 5)
	must[*clientv3.CompactResponse](t)(newClient(t, m).Compact(t.Context(),
		headRevision(t, source)-1, clientv3.WithCompactPhysical()))
	s := startShadow(t, source, 1)
	s.awaitEqual("long after the restore")
	s.members[0].kill()
	putSome(t, source, "later", 5)
	s.startAll()
	s.awaitEqual("at a leader that has not made the copy")
}

// The client has seen a write that the promotion loses, and resumes its watch before that is given.
func TestFollow_AForcedPromotionEndsAWatchThatIsAhead(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1).startAll()
	putSome(t, source, "early", 5)
	s := startShadow(t, source, 1)
	s.members[0].kill()
	lost := put(t, newClient(t, source.members...), "k", "lost")
	source.members[0].kill()
	s.members[0].start()
	s.statusNow()
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	watch := s.client.Watch(ctx, "k", clientv3.WithRev(lost+1), clientv3.WithCreatedNotify())
	<-watch
	s.command(&inspectpb.ShadowCommand{Action: inspectpb.ShadowCommand_FORCE, BumpRevision: 1000})
	if r := <-watch; r.CompactRevision == 0 {
		t.Errorf("the watch is not told to start over: %v, %v", r.Events, r.Err())
	}
}

// etcd up to 3.4.33 and 3.5.15 drops the deletions of the compacted revision: see DETCD_E2E_ETCD.
func TestFollow_TakesNoHalfOfACompactedRevision(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1).startAll()
	client := newClient(t, source.members...)
	put(t, client, "old", "1")
	s := startShadow(t, source, 1, "--follow-compare-interval=10m")
	s.awaitEqual("at first")
	s.members[0].stop()
	moved := must[*clientv3.TxnResponse](t)(
		client.Txn(t.Context()).Then(clientv3.OpPut("new", "1"), clientv3.OpDelete("old")).Commit())
	must[*clientv3.CompactResponse](t)(
		client.Compact(t.Context(), moved.Header.Revision, clientv3.WithCompactPhysical()))
	s.startAll()
	s.await("the shadow stops, or goes on", func(now *inspectpb.ShadowStatus) bool {
		return now.GetStopped() != "" || now.GetRevision() == moved.Header.Revision
	})
	if got, err := s.client.Get(t.Context(), "old"); err == nil && got.Count > 0 {
		t.Errorf("a linearizable read finds a deleted key: %v", s.statusNow())
	}
}

func TestFollow_ForceWithUsersAndNoSource(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1)
	s := startShadow(t, source, 1, secureSource(t, source, "root")...)
	source.members[0].kill()
	s.members[0].kill()
	s.members[0].start()
	s.statusNow()
	runs(t, ourEtcdctl(t), "--endpoints="+s.members[0].client, "--user=root:root-word",
		"follow", "promote", "--force", "--yes")
}

// The watch outlives the change, but the shadow can't ask for the users any more.
func TestFollow_ShowsNobodyWhatTheSourceHasSinceProtected(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1).startAll()
	s, m := startShadow(t, source, 1), source.members[0]
	enableAuth(t, newClient(t, m), "word")
	eventually(t, "the shadow ends its watch", func() error {
		if metric(t, m, "etcd_debugging_mvcc_watch_stream_total") > 0 {
			return errors.New("the source has one")
		}
		return nil
	})
	root := newClient(t, &member{client: m.client, login: login{"root", "root-word"}})
	put(t, root, "secret", "1")
	s.await("it says why", func(now *inspectpb.ShadowStatus) bool { return now.GetTrouble() != "" })
	got, err := s.client.Get(t.Context(), "secret", clientv3.WithSerializable())
	if err == nil && got.Count > 0 {
		t.Errorf("it is read without a login: %v", s.statusNow())
	}
}

// Only the last of the empty rows counts, also where nothing was written since.
func TestFollow_AnIdleSourceThatWasBumpedTwice(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1).startAll()
	for range 2 {
		putSome(t, source, "early", 5)
		file := savedAt(t, source.members[0])
		source = newSource(t, 1)
		m := source.members[0]
		runs(t, stockUtl(t), "snapshot", "restore", file, "--data-dir", m.dir,
			"--name", m.name, "--initial-cluster", m.name+"="+m.peerURL(),
			"--initial-advertise-peer-urls", m.peerURL(),
			"--bump-revision=1000", "--mark-compacted")
		source.startAll()
	}
	startShadow(t, source, 1).awaitEqual("at the bumped revision")
}

// A shadow that cannot log in at its source never gets its users, and must not be open meanwhile.
func TestFollow_ACopyingShadowServesOnlyStatusCalls(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1).startAll()
	enableAuth(t, newClient(t, source.members...), "hers")
	m := startCluster(t, 1, followFlag(source)).members[0]
	conn := dialRaw(t, m)
	members := pb.NewClusterClient(conn)
	add := &pb.MemberAddRequest{PeerURLs: []string{"http://" + freeAddress(t)}, IsLearner: true}
	if _, err := members.MemberAdd(t.Context(), add); !errors.Is(err, statemachine.ErrCopying) {
		t.Errorf("member add: %v", err)
	}
	list, err := members.MemberList(t.Context(), &pb.MemberListRequest{Linearizable: true})
	if len(list.GetMembers()) != 1 {
		t.Errorf("members: %v, error %v", list, err)
	}
	report, err := inspectpb.NewInspectClient(conn).Report(t.Context(), &inspectpb.ReportRequest{})
	if !strings.Contains(report.String(), "etcd_server_has_leader") {
		t.Errorf("report: %v, error %v", report, err)
	}
}

// The snapshot of a restored detcd without later writes ends with a row that etcd's HashKV counts.
func TestFollow_AnEtcdThatWasRestoredAtTheEndOfAGap(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	restore := func(utl string, from, to *cluster) *cluster {
		m := to.members[0]
		runs(t, utl, "snapshot", "restore", savedAt(t, from.members[0]), "--data-dir", m.dir,
			"--name", m.name, "--initial-cluster", m.name+"="+m.peerURL(),
			"--initial-advertise-peer-urls", m.peerURL())
		return to.startAll()
	}
	old := newSource(t, 1).startAll()
	putSome(t, old, "early", 5)
	source := restore(stockUtl(t), restore(ownUtl(t), old, newCluster(t, 1)), newSource(t, 1))
	gapEnd := headRevision(t, source)
	if gapEnd <= headRevision(t, old) {
		t.Fatal("the restore has skipped no revisions")
	}
	startShadow(t, source, 1).awaitEqual("at the end of the gap")
	putSome(t, source, "late", 5)
	for _, revision := range []int64{3, gapEnd, gapEnd + 1} {
		must[*clientv3.CompactResponse](t)(newClient(t, source.members...).Compact(t.Context(),
			revision, clientv3.WithCompactPhysical()))
		startShadow(t, source, 1).awaitEqual(fmt.Sprint("after a compaction to ", revision))
	}
}
