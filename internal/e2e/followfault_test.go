package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/inspectpb"
)

// The source goes back to a copy of its directory, so its cluster's id stays. Where it then writes
// past the shadow, only the revision that both have can tell, or else its compaction.
func TestFollow_StopsAtASourceThatWasRestored(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for name, later := range map[string]int{
		"behind the shadow": 0, "past the shadow": 20, "compacted": 20,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source := newSource(t, 1).startAll()
			m, backup := source.members[0], filepath.Join(t.TempDir(), "backup")
			putSome(t, source, "early", 5)
			m.stop()
			if err := os.CopyFS(backup, os.DirFS(m.dir)); err != nil {
				t.Fatal(err)
			}
			s := startShadow(t, source.startAll(), 1)
			putSome(t, source, "lost", 10)
			s.awaitEqual("before the restore")
			if name == "compacted" { // no revision is left that a watch could repeat
				noError(t, errorOf(newClient(t, m).Compact(t.Context(), headRevision(t, source))))
				s.sameHashes()
			}
			s.members[0].stop()
			m.kill()
			if err := errors.Join(os.RemoveAll(m.dir), os.Rename(backup, m.dir)); err != nil {
				t.Fatal(err)
			}
			putSome(t, source.startAll(), "other", later)
			s.startAll()
			s.awaitStopped("it was restored")
			s.holds("lost", 10)
			if name != "compacted" { // that is found by the next comparison only
				s.holds("other", 0)
			}
		})
	}
}

// holds counts the keys with a prefix, without asking the source.
func (s *shadowOf) holds(prefix string, n int64) {
	s.t.Helper()
	got := must[*clientv3.GetResponse](s.t)(s.client.Get(s.t.Context(), prefix, clientv3.WithPrefix(),
		clientv3.WithSerializable(), clientv3.WithCountOnly()))
	if got.Count != n {
		s.t.Errorf("the shadow has %d keys that begin with %s; want %d", got.Count, prefix, n)
	}
}

func TestFollow_StopsAtASourceThatHasCompactedPastIt(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1).startAll()
	s := startShadow(t, source, 1)
	putSome(t, source, "early", 5)
	s.awaitEqual("at first")
	if n := metric(t, s.members[0], "detcd_follow_stopped"); n != 0 {
		t.Errorf("detcd_follow_stopped is %v", n)
	}
	s.members[0].kill()
	putSome(t, source, "late", 5)
	client := newClient(t, source.members...)
	must[*clientv3.CompactResponse](t)(client.Compact(t.Context(), headRevision(t, source)))
	s.startAll()
	s.awaitStopped("the source has compacted")
	s.holds("early", 5)
	s.holds("late", 0)
}

// The source's authentication is off at first, too, and the shadow has a user all the same.
func TestFollow_OutlastsItsSourceAndItsLogin(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source, password := newSource(t, 1).startAll(), filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("root-word"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := startShadow(t, source, 1, "--follow-user=root", "--follow-password-file="+password)
	m, client := source.members[0], newClient(t, source.members...)
	const ttl = 3
	lease := must[*clientv3.LeaseGrantResponse](t)(client.Grant(t.Context(), ttl)).ID
	must[<-chan *clientv3.LeaseKeepAliveResponse](t)(client.KeepAlive(t.Context(), lease))
	put(t, client, "leased", "1", clientv3.WithLease(lease))
	eventually(t, "the shadow knows the lease", func() error {
		left, err := s.client.TimeToLive(t.Context(), lease)
		if err == nil && left.GrantedTTL != ttl {
			err = fmt.Errorf("%+v", left)
		}
		return err
	})
	enableAuth(t, client, "")
	client.Close()
	m.connection.Close()
	m.connection, m.login = nil, login{"root", "root-word"}
	put(t, newClient(t, m), "k", "1")
	s.client = newClient(t, &member{client: s.members[0].client, login: m.login})
	m.kill()
	s.await("the shadow is behind", func(now *inspectpb.ShadowStatus) bool {
		return now.GetBehindMs() > (ttl+1)*1000 && now.GetTrouble() != ""
	})
	if behind := metric(t, s.members[0], "detcd_follow_behind_seconds"); behind < ttl {
		t.Errorf("detcd_follow_behind_seconds is %v", behind)
	}
	s.holds("leased", 1) // nothing expires by itself
	source.startAll()
	eventually(t, "the lease ends with the source's", func() error {
		got, err := s.client.Get(t.Context(), "leased")
		if err == nil && got.Count > 0 {
			err = errors.New("its key is there")
		}
		return err
	})
	s.awaitEqual("with a login")
}

// A certificate alone is the login here.
func TestFollow_ASourceThatHangsIsInNoReportAndDelaysNoStop(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1)
	s := startShadow(t, source, 1, secureSource(t, source, "root")...)
	m, theirs := s.members[0], source.members[0]
	put(t, newClient(t, theirs), "k", "1")
	s.awaitEqual("at first")
	awaitLine(t, m, "requires none itself")
	theirs.signal(syscall.SIGSTOP)
	awaitLine(t, m, "failed to replicate from the source", theirs.client)
	inspect := inspectpb.NewInspectClient(s.client.ActiveConnection())
	report := must[*inspectpb.ReportResponse](t)(
		inspect.Report(t.Context(), &inspectpb.ReportRequest{}))
	if text := report.String(); strings.Contains(text, theirs.client) ||
		!strings.Contains(text, "failed to replicate from the source") ||
		!strings.Contains(text, "detcd_follow_phase 2") {
		t.Errorf("the report: %s", text)
	}
	s.client.Close()
	m.connection.Close()
	m.connection = nil
	begin := time.Now()
	m.stop()
	promise(t, "a stop", time.Since(begin), 1500*time.Millisecond)

	theirs.signal(syscall.SIGCONT)
	if err := os.WriteFile(filepath.Join(m.dir, "detcd-LEFT.tmp"), nil, 0o600); err != nil {
		t.Fatal(err) // where files can't be made without a name, a kill may leave one
	}
	s.client = newClient(t, s.startAll().members...)
	put(t, newClient(t, theirs), "k", "2")
	s.awaitEqual("afterwards")
}

// What a shadow has missed comes in responses of 1,000 revisions, here too large to be taken whole.
func TestFollow_CatchesUpOnLargeValues(t *testing.T) {
	suite.Long(t, suite.RealTime)
	if !full {
		t.Skip("only with DETCD_E2E=full")
	}
	source := newSource(t, 1).startAll()
	s, client := startShadow(t, source, 1), newClient(t, source.members...)
	s.members[0].kill()
	for i := range 300 {
		put(t, client, fmt.Sprint("large/", i), strings.Repeat(fmt.Sprintf("%04d", i), 1<<18))
	}
	s.startAll()
	s.awaitEqual("after 300 MiB")
}

func TestFollow_FlagsThatDoNotFitEndTheMember(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1).startAll()
	shadow, plain := startShadow(t, source, 1).members[0], startCluster(t, 1)
	putSome(t, plain, "own", 1)
	own := plain.members[0]
	shadow.flags = withoutFlag(withoutFlag(shadow.flags, followFlag(source)), compareOften)
	own.flags = append(own.flags, followFlag(source))
	for m, advice := range map[*member]string{shadow: followFlag(source), own: "Remove the flag"} {
		m.stop()
		m.start()
		if state := m.awaitExit(suite.Timeout()); state.ExitCode() != 1 {
			t.Errorf("the member ends with %v", state)
		}
		if err := m.says("--follow does not match the cluster's state", advice); err != nil {
			t.Error(err)
		}
	}
}

func TestFollow_ADeleteOfVeryManyKeysComesInSmallEntries(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	const atOnce = 1000
	keys := 50_000
	if full {
		keys = 1_000_000
	}
	source := newSource(t, 1, fmt.Sprint("--max-txn-ops=", atOnce)).startAll()
	client := newClient(t, source.members...)
	name := func(i int) string { return fmt.Sprintf("many/%s/%07d", strings.Repeat("k", 30), i) }
	for first := 0; first < keys; first += atOnce {
		ops := make([]clientv3.Op, atOnce)
		for i := range ops {
			ops[i] = clientv3.OpPut(name(first+i), "")
		}
		must[*clientv3.TxnResponse](t)(client.Txn(t.Context()).Then(ops...).Commit())
	}
	put(t, client, "stays", "1")
	// No comparison adds entries meanwhile.
	s := startShadow(t, source, 1, "--follow-compare-interval=1h")
	s.awaitEqual("after the copy")
	const applied = "etcd_server_proposals_applied_total"
	before, begin := metric(t, s.members[0], applied), time.Now()
	head := headRevision(t, source)
	// etcd may say that it took too long, and does it all the same.
	_, _ = client.Delete(t.Context(), "many/", clientv3.WithPrefix())
	t.Logf("the source has deleted %d keys in %v", keys, time.Since(begin))
	eventually(t, "the shadow has the delete", func() error {
		got, err := s.client.Get(t.Context(), "many/", clientv3.WithPrefix(), clientv3.WithCountOnly(),
			clientv3.WithSerializable())
		switch {
		case err != nil:
		case got.Count == int64(keys) && got.Header.Revision == head:
			time.Sleep(100 * time.Millisecond)
			return errors.New("all keys are there")
		case got.Count != 0 || got.Header.Revision != head+1:
			t.Fatalf("%d keys at revision %d: the delete is not shown whole", got.Count, got.Header.Revision)
		}
		return err
	})
	t.Logf("the shadow has it after %v", time.Since(begin))
	// Readers see what a turn has applied before its end, and the metrics only then.
	eventually(t, "the entries are counted", func() error {
		entries := int(metric(t, s.members[0], applied) - before)
		if least := keys * len(name(0)) >> 20; entries <= least {
			return fmt.Errorf("%d entries hold more than %d MiB of keys", entries, least)
		}
		return nil
	})
	s.sameHashes()
}

// etcd 3.4 and 3.5 enforce only the alarm that changed last.
func TestFollow_AFullSourceIsNotFrozen(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1).startAll()
	putSome(t, source, "k", 3)
	s, client := startShadow(t, source, 1), newClient(t, source.members...)
	maintenance := pb.NewMaintenanceClient(client.ActiveConnection())
	noSpace := func(action pb.AlarmRequest_AlarmAction) {
		must[*pb.AlarmResponse](t)(maintenance.Alarm(t.Context(),
			&pb.AlarmRequest{Action: action, MemberID: 1, Alarm: pb.AlarmType_NOSPACE}))
	}
	noSpace(pb.AlarmRequest_ACTIVATE)
	s.await("NOSPACE is an obstacle", func(now *inspectpb.ShadowStatus) bool {
		return strings.Contains(fmt.Sprint(now.GetObstacles()), "NOSPACE")
	})
	promote := &inspectpb.ShadowCommand{Action: inspectpb.ShadowCommand_PROMOTE}
	if _, err := s.calls().Command(t.Context(), promote); err == nil {
		t.Error("the promotion has begun")
	}
	noSpace(pb.AlarmRequest_DEACTIVATE)
	s.command(promote)
	s.awaitPhase("frozen")
	if _, err := client.Delete(t.Context(), "none"); !errors.Is(err, rpctypes.ErrCorrupt) {
		t.Errorf("a delete ends with %v", err)
	}
}

// The source grants leases of an hour, and dies as soon as the standby has their keys.
func TestFollow_AForcedPromotionKeepsTheTTLs(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1).startAll()
	client := newClient(t, source.members...)
	s := startShadow(t, source, 1)
	var leases []clientv3.LeaseID
	for i := range 10 {
		id := must[*clientv3.LeaseGrantResponse](t)(client.Grant(t.Context(), 3600)).ID
		noError(t, errorOf(client.Put(t.Context(), fmt.Sprint("k", i), "", clientv3.WithLease(id))))
		leases = append(leases, id)
	}
	noError(t, errorOf(s.client.Get(t.Context(), "k9"))) // it waits for the source's revision
	source.kill()
	runs(t, ourEtcdctl(t), "--endpoints="+s.members[0].client, "follow", "promote", "--force", "--yes")
	for _, id := range leases {
		r := must[*clientv3.LeaseTimeToLiveResponse](t)(s.client.TimeToLive(t.Context(), id))
		if r.GrantedTTL != 3600 {
			t.Errorf("lease %x has a TTL of %d s", id, r.GrantedTTL)
		}
	}
}

func TestFollow_RefusesADeletedUserSoon(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1).startAll()
	enableAuth(t, newClient(t, source.members...), "alice-word")
	password := filepath.Join(t.TempDir(), "password")
	noError(t, os.WriteFile(password, []byte("root-word"), 0o600))
	shadow := newCluster(t, 1, followFlag(source), "--follow-user=root",
		"--follow-password-file="+password, "--follow-compare-interval=1h").members[0]
	shadow.start()
	awaitLine(t, shadow, "shadow phase changed", "following")
	read := func() error {
		return errorOf(output(etcdctlBinary, "--endpoints="+shadow.client, "--user=alice:alice-word",
			"get", "app/k"))
	}
	eventually(t, "the user reads at the shadow", read)
	runs(t, etcdctlBinary, "--endpoints="+source.members[0].client, "--user=root:root-word",
		"user", "delete", "alice")
	eventually(t, "the deleted user is refused", func() error {
		if read() == nil {
			return errors.New("it still reads")
		}
		return nil
	})
	runs(t, etcdctlBinary, "--endpoints="+shadow.client, "--user=root:root-word", "get", "app/k")
}

func TestFollow_NoticesSoonThatAuthenticationIsEnabled(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1).startAll()
	password := filepath.Join(t.TempDir(), "password")
	noError(t, os.WriteFile(password, []byte("root-word"), 0o600))
	s := startShadow(t, source, 1, "--follow-user=root", "--follow-password-file="+password,
		"--follow-compare-interval=1h")
	enableAuth(t, newClient(t, source.members...), "")
	eventually(t, "the shadow requires a login", func() error {
		_, err := pb.NewKVClient(s.client.ActiveConnection()).Range(t.Context(),
			&pb.RangeRequest{Key: []byte("k"), Serializable: true})
		if !errors.Is(rpctypes.Error(err), rpctypes.ErrUserEmpty) {
			return fmt.Errorf("an anonymous read ends with %v", err)
		}
		return nil
	})
}

func TestFollow_ReadsALongBacklogFromASnapshot(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	source := newSource(t, 1).startAll()
	putSome(t, source, "early", 3)
	s := startShadow(t, source, 1)
	s.members[0].kill()
	client := newClient(t, source.members...)
	var writers sync.WaitGroup
	for w := range 101 {
		writers.Go(func() {
			for i := range 100 {
				_, err := client.Txn(t.Context()).Then(clientv3.OpDelete(fmt.Sprint("k", w, i-1)),
					clientv3.OpPut(fmt.Sprint("k", w, i), "v")).Commit()
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	s.startAll()
	s.awaitEqual("after the backlog")
	put(t, client, "late", "v")
	s.sameHashes()
	if n := metric(t, source.members[0], "etcd_debugging_mvcc_events_total"); n > 100 {
		t.Errorf("the source has sent %v events", n)
	}
}
