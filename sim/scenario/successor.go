package scenario

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/sim/actor"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine"
)

// Some runs have a successor: a second run, in its own world, that starts from the first cluster's
// data. It has a few faults, and only audit clients. All invariants are checked, and it must start
// with the first cluster's keys, except those that an error has reported as lost.

// successor is that run, with its expected initial state.
type successor struct {
	*Run
	rng          *prng.Source
	first        *Run
	committedLog *observed.CommittedLog // of the first run
	// minRevision is the revision that must survive.
	minRevision int64
	revisions   offline.Revisions // of the restore
	authEnabled bool
	opened      bool
	expectsGap  bool
}

// SuccessorCluster starts a successor cluster from this cluster's data.
func SuccessorCluster(r *Run) {
	rng, singleMember := r.World.Stream("sequel"), len(r.Replicas) == 1
	selected := singleMember || r.Setup.Users || r.Bucket != nil ||
		rng.Permille(120) // few runs have users, or one member
	if !r.begin(selected) || !awaitStableLeader(r) {
		return
	}
	defer func() {
		r.destroyed = true
		if r.Leader() != nil { // an export stops all members
			r.AwaitConvergence() // the clients have gone on, and are judged at the end
		}
	}()
	skips.SuccessorCluster.If(&r.Counts, true)
	defer func(saved io.Reader) { rand.Reader = saved }(rand.Reader)
	sc := &successor{rng: rng, first: r}
	v := r.Leader().Process.Member.AcquireView()
	sc.minRevision = v.Revision()
	sc.authEnabled, _ = v.Auth()
	file, err := backupOf(v)
	v.Release()
	switch {
	case r.Bucket != nil && !r.Setup.Users && rng.Permille(250):
		sc.startEmpty(r)
	case hasBackups(r) && rng.Permille(400) && awaitUpload(r):
		sc.restoreFromBucket(r)
	case singleMember && !sc.authEnabled && rng.Permille(700):
		sc.copyDamaged(r)
	case errors.Is(err, errNoBackup):
	case err != nil:
		r.Failf("a cluster begins with a backup", "%v", err)
	case len(r.Voters()) >= 3 && len(r.Present()) >= len(r.Voters()) && rng.Permille(500):
		sc.restore(r, sc.export(r))
	default:
		sc.restore(r, file)
	}
	if !r.skipIf(sc.Run == nil, skips.NotReached) {
		sc.run(r)
	}
}

// newRun creates the successor's run.
func (sc *successor) newRun(first *Run, members int) {
	const sec = time.Second
	s := first.Setup
	s.Seed = sc.rng.Uint64()
	s.Members = members
	s.Drift = make([]int64, members)
	s.Publishing = true
	s.DialByAddress = false
	s.Asked = 0
	s.GrowTo = 0
	s.Faults = setup.Rates{"crash": 2 * sec, "partition": 3 * sec, "usurper": 2 * sec,
		"pause": 3 * sec}
	sc.committedLog, sc.Run = first.Checks.CommittedLog(), New(s, nil, first.Story.Telling)
	sc.Clients.Passwords = first.Clients.Passwords
	sc.Without = first.Without
	sc.On.Opening.Add(sc.handleOpening)
	sc.On.TurnEnded.Add(sc.checkAuth)
	sc.On.Started.Add(func(p *cluster.Process) {
		if !sc.opened {
			sc.Failf("no start with an empty or foreign log", "%s starts with data that the offline tools cannot read", p.Replica)
		}
	})
}

// export stops one voter early, and then the others. It exports the latest state, trying the
// lagging member first.
func (sc *successor) export(r *Run) (file []byte) {
	laggard := r.Voters()[sc.rng.Intn(len(r.Voters()))]
	laggard.Absent = true
	laggard.Crash(false)
	Recover(r, "without the member that is stopped first")
	laggard.Absent = false
	if r.Failure != nil {
		return nil
	}
	sc.minRevision = r.Checks.CommittedLog().Revision()
	for _, s := range r.Replicas {
		s.Crash(sc.rng.Permille(300))
	}
	runOnLatest(r, laggard, func(s *cluster.Replica, others []string) (err error) {
		file, err = export(s, others)
		return err
	})
	return file
}

// restore restores a backup on all members.
func (sc *successor) restore(r *Run, file []byte) {
	if r.Failure != nil {
		return
	}
	sc.newRun(r, 1+2*sc.rng.Intn(2))
	sc.drawRevisions(r)
	for _, s := range sc.Replicas {
		if sc.rng.Permille(400) {
			sc.restoreAsEtcd(s, file)
		} else if err := fault.Offline(s, func() error {
			_, err := Restore(s, file, sc.Setup.Node.Bootstrap, sc.revisions)
			return err
		}); err != nil {
			sc.Failf("a cluster begins with a backup", "%s: %v", s.Name, err)
		}
	}
}

// drawRevisions chooses between an explicit bump and the default gap.
func (sc *successor) drawRevisions(first *Run) {
	sc.revisions.RevisionBump = 1_000_000 * int64(sc.rng.Intn(2))
	sc.revisions.KeepRevisions = keepsRevisions(first)
	sc.expectsGap = sc.revisions == offline.Revisions{}
}

// copyDamaged starts from a bad copy of the sole member's directories: one taken while it ran, one
// with a corrupt WAL, or one without WAL and snapshots.
func (sc *successor) copyDamaged(r *Run) {
	from, whileRunning := r.Replicas[0], sc.rng.Permille(400)
	// Damage to a recent write would look like a torn write.
	r.sleep(fault.IdleAfter(r.Cluster))
	earlySnapshots := world.New(0, nil).AddHost(0, 0).Tree()
	snapshots := filepath.Join(from.Flags.DataDir, datadir.MemberName, datadir.SnapshotName)
	earlySnapshots.Copy(from.Host.Tree(), snapshots, snapshots)
	if whileRunning {
		Recover(r, "while its directory is copied")
	}
	sc.newRun(r, 1)
	s := sc.Replicas[0]
	s.Flags.DataDir = from.Flags.DataDir
	s.Flags.WALDir = from.Flags.WALDir
	for _, dir := range []string{s.Flags.DataDir, cmp.Or(s.Flags.WALDir, s.Flags.DataDir)} {
		s.Host.Tree().Copy(from.Host.Tree(), dir, dir)
	}
	description := "is a copy that was made while it ran"
	s.Host.Tree().Copy(earlySnapshots, snapshots, snapshots)
	if !whileRunning {
		description = "has a damaged WAL"
		harm := fault.PendingDamage{Kind: fault.FlipAny, Rand: sc.rng}
		harm.DamageLog(s.Host.Tree().Disk(fault.LogDir(s)).(*world.Disk))
	}
	if sc.rng.Permille(300) {
		description = "has lost its WAL and its snapshots"
		lost := fault.LogDir(s)
		if s.Flags.WALDir != "" && sc.rng.Permille(500) {
			lost = s.Flags.WALDir // as when its disk is not mounted
		}
		_ = errors.Join(s.Host.Tree().RemoveAll(lost), s.Host.Tree().RemoveAll(snapshots))
	}
	s.MayBeDamaged = true
	fault.MayLose(s, description, func(revision int64) { sc.minRevision = min(sc.minRevision, revision) })
}

var markInheritedAlarm = mark.Staged("a restored cluster starts with an active alarm")

// handleOpening checks the data of the first member that opens, and restarts the checks from that
// state.
func (sc *successor) handleOpening(s *cluster.Replica, _ func() error) (refused bool) {
	if sc.opened {
		return false
	}
	config := s.Config()
	config.HasRun = sc.minRevision > 0 // otherwise it was advised to start empty
	disks := node.Ports{WALDisk: s.Host.Disk("wal"), SnapshotDisk: s.Host.Disk("snap")}
	data, err := offline.Read(config, disks, false)
	if err != nil {
		return false // the member will refuse to start
	}
	defer data.Close()
	sc.opened = true
	sc.Checks.Reset(data.State, nil)
	sc.Checks.Inherit(sc.first.Checks, sc.minRevision)
	if sc.expectsGap {
		sc.Checks.ExpectGap(sc.committedLog.Revision(), true)
	}
	if len(data.State.Alarms()) > 0 {
		// A snapshot file keeps alarms, as etcd's does, and so does a copy of the directory.
		markInheritedAlarm.Hit()
		actor.AddQuotaOperator(sc.Actors)
	}
	if reason := sc.diff(data.State); reason != "" {
		sc.Failf("what was acknowledged is there, or a message says that it is lost", "%s %s",
			s.Name, reason)
	}
	if _, err := data.State.Range(&pb.RangeRequest{Key: []byte("a"),
		Revision: sc.minRevision + 1}); sc.revisions.RevisionBump > 0 && err == nil {
		sc.Failf("who has seen later revisions than a backup has starts over",
			"%s serves a read at revision %d, which may be another cluster's", s.Name, sc.minRevision+1)
	}
	return false
}

// diff describes how a state differs from the first cluster's at its revision, or returns "".
func (sc *successor) diff(v *statemachine.View) string {
	revision := v.Revision() - sc.revisions.RevisionBump
	if revision < sc.minRevision {
		return fmt.Sprintf("has revision %d, but must have at least %d", revision, sc.minRevision)
	}
	want := map[string]*mvccpb.KeyValue{} // never iterated
	for _, e := range sc.committedLog.EventsSince(0) {
		if key := string(e.GetKv().GetKey()); e.GetKv().GetModRevision() > revision {
			break
		} else if want[key] = e.GetKv(); e.GetType() == mvccpb.Event_DELETE {
			delete(want, key)
		}
	}
	got, err := liveKeys(v)
	differs := func(kv *mvccpb.KeyValue) bool { return !proto.Equal(kv, want[string(kv.GetKey())]) }
	if err != nil || len(got) != len(want) || slices.ContainsFunc(got, differs) {
		return fmt.Sprintf("has other keys than the %d of revision %d: %v (%v)", len(want),
			revision, got, err)
	}
	return ""
}

// checkAuth checks that a restore preserves whether authentication is enabled. The first token key
// is no secret, so the format upgrade must retire it before a member serves.
func (sc *successor) checkAuth(p *cluster.Process) (again bool) {
	v := p.Member.AcquireView()
	defer v.Release()
	enabled, _ := v.Auth()
	switch derivable := v.HasRestoredTokenKey(); {
	case p.Replica.MayBeDamaged:
	case enabled != sc.authEnabled:
		sc.Failf("a restored cluster is never open", "authentication at %s is on: %v",
			p.Replica.Name,
			enabled)
	case enabled && derivable && p.Published > 0:
		sc.Failf("a restored cluster is never open", "%s serves with a token key that the backup reveals",
			p.Replica.Name)
	}
	return false
}

// run plays the successor, and reports the outcome to the first run.
func (sc *successor) run(first *Run) {
	defer sc.Close()
	fault.StartInitialMembers(sc.Faults)
	sc.Faults.Begin()
	sc.Advance(sc.rng.Duration(time.Second, 8*time.Second), nil)
	sc.Faults.Heal()
	Recover(sc.Run, "after its faults end")
	sc.await("ready members", func() bool { return !slices.ContainsFunc(sc.Present(), unpublished) })
	first.Story.Highlight("disaster recovery: a successor cluster runs, with its own faults")
	first.Counts.Successors++
	first.World.Note(world.Judged, 0, sc.World.Fingerprint(), 0)
	for _, l := range sc.Story.Lines {
		first.Story.SayOf(l.Kind, "in the successor cluster, at %.3fs, %s", l.At.Seconds(), l.Text)
	}
	if f := sc.Failure; f != nil {
		first.Failf(f.Invariant, "in the successor cluster: %s", f.Message)
	}
}
