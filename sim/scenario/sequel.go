package scenario

import (
	"bytes"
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

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/sim/actor"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// Some runs have a sequel: another run, in a world of its own, whose members begin with what is
// left of the first one's. It has a few faults and no clients but audits. Each step is checked as
// in any run, and it must begin with the keys that the first cluster had, but for what a message
// has named as lost.

// sequel is what it is owed.
type sequel struct {
	*Run
	chance *prng.Source
	truth  *linearizability.Truth // of the first run
	// owed is the last revision that must be there, and bump what is added to it.
	owed, bump int64
	auth       bool // authentication is on
	begun      bool
}

// Sequel has another cluster begin with the data of this one.
func Sequel(r *Run) {
	chance, alone := r.World.Stream("sequel"), len(r.Seats) == 1
	often := alone || r.Setup.Users || r.Bucket != nil ||
		chance.Permille(120) // few runs have users, or one member
	if !r.begin(often) || !settles(r) {
		return
	}
	defer func() { r.destroyed = true }()
	verdict.SuccessorCluster.If(&r.Counts, true)
	defer func(was io.Reader) { rand.Reader = was }(rand.Reader)
	q := &sequel{chance: chance}
	v := r.Leader().Process.Member.AcquireView()
	q.owed = v.Revision()
	q.auth, _ = v.Auth()
	file, err := backupOf(v)
	v.Release()
	switch {
	case r.Bucket != nil && !r.Setup.Users && chance.Permille(250):
		q.wipe(r)
	case hasBackups(r) && chance.Permille(400) && catchesUp(r):
		q.restoreShipped(r)
	case alone && !q.auth && chance.Permille(700):
		q.damage(r)
	case errors.Is(err, errNoBackup):
	case err != nil:
		r.Failf("a cluster begins with a backup", "%v", err)
	case len(r.Voters()) >= 3 && len(r.Present()) >= len(r.Voters()) && chance.Permille(500):
		q.restore(r, q.export(r))
	default:
		q.restore(r, file)
	}
	if !r.skipIf(q.Run == nil, verdict.NotReached) {
		q.live(r)
	}
}

// begin makes the new run.
func (q *sequel) begin(first *Run, members int) {
	const sec = time.Second
	s := first.Setup
	s.Seed, s.Members, s.Drift = q.chance.Uint64(), members, make([]int64, members)
	s.Publishing, s.Ways, s.Asked = true, false, 0
	s.GrowTo = 0
	s.Faults = setup.Rates{"crash": 2 * sec, "partition": 3 * sec, "usurper": 2 * sec,
		"pause": 3 * sec}
	q.truth, q.Run = first.Checks.Truth(), New(s, nil, first.Story.Telling)
	q.Clients.Passwords, q.Without = first.Clients.Passwords, first.Without
	q.On.Opening.Add(q.opens)
	q.On.TurnEnded.Add(q.hasNewKey)
	q.On.Started.Add(func(p *cluster.Process) {
		if !q.begun {
			q.Failf("no start with an empty or foreign log", "%s starts with what no tool can read", p.Seat)
		}
	})
}

// export stops the members one after the other, and begins with the one that lags.
func (q *sequel) export(r *Run) (file []byte) {
	lags := r.Voters()[q.chance.Intn(len(r.Voters()))]
	lags.Absent = true
	lags.Crash(false)
	Recover(r, "without the member that is stopped first")
	if lags.Absent = false; r.Failure != nil {
		return nil
	}
	q.owed = r.Checks.Truth().Revision()
	for _, s := range r.Seats {
		s.Crash(q.chance.Permille(300))
	}
	onLatest(r, lags, func(s *cluster.Seat, others []string) (err error) {
		file, err = export(s, others)
		return err
	})
	return file
}

// restore gives all members a backup.
func (q *sequel) restore(r *Run, file []byte) {
	if r.Failure != nil {
		return
	}
	q.begin(r, 1+2*q.chance.Intn(2))
	q.bump = 1_000_000 * int64(q.chance.Intn(2))
	for _, s := range q.Seats {
		if q.chance.Permille(400) {
			q.restoreAsEtcd(s, file)
		} else if err := fault.Offline(s, func() error {
			_, err := Restore(s, file, q.Setup.Node.Bootstrap, uint64(q.bump))
			return err
		}); err != nil {
			q.Failf("a cluster begins with a backup", "%s: %v", s.Name, err)
		}
	}
}

// damage goes on with a copy of the only member's directories: one that is made while it runs, or
// one with a damaged byte in its log.
func (q *sequel) damage(r *Run) {
	from, runs := r.Seats[0], q.chance.Permille(400)
	// Of what was written just before the end nobody can tell whether it was synced.
	r.sleep(fault.RestAfter(r.Cluster))
	early := world.New(0, nil).AddHost(0, 0).Tree()
	snapshots := filepath.Join(from.Flags.DataDir, datadir.MemberName, datadir.SnapshotName)
	if early.Copy(from.Host.Tree(), snapshots, snapshots); runs {
		Recover(r, "while its directory is copied")
	}
	q.begin(r, 1)
	s := q.Seats[0]
	s.Flags.DataDir = from.Flags.DataDir
	s.Flags.WALDir = from.Flags.WALDir
	for _, dir := range []string{s.Flags.DataDir, cmp.Or(s.Flags.WALDir, s.Flags.DataDir)} {
		s.Host.Tree().Copy(from.Host.Tree(), dir, dir)
	}
	what := "is a copy that was made while it ran"
	if s.Host.Tree().Copy(early, snapshots, snapshots); !runs {
		what = "has a damaged log"
		harm := fault.Harm{Kind: fault.FlipAny, Chance: q.chance}
		harm.DamageLog(s.Host.Tree().Disk(fault.LogDir(s)).(*world.Disk))
	}
	if q.chance.Permille(300) {
		what = "has lost its log and its snapshots"
		_ = errors.Join(s.Host.Tree().RemoveAll(fault.LogDir(s)), s.Host.Tree().RemoveAll(snapshots))
	}
	s.MayBeDamaged = true
	fault.MayLose(s, what, func(revision int64) { q.owed = min(q.owed, revision) })
}

var markInheritedAlarm = mark.Staged("a restored cluster starts with an active alarm")

// opens looks at the data with which the first member is opened, and begins the checks there.
func (q *sequel) opens(s *cluster.Seat, _ func() error) (refused bool) {
	if q.begun {
		return false
	}
	config := s.Config()
	config.Lived = q.owed > 0 // else it was told to begin empty
	disks := node.Ports{WALDisk: s.Host.Disk("wal"), SnapshotDisk: s.Host.Disk("snap")}
	held, err := offline.Read(config, disks, false)
	if err != nil {
		return false // it is refused
	}
	defer held.Close()
	q.begun = true
	q.Checks.BeginAnew(held.State, nil)
	if len(held.State.Alarms()) > 0 {
		// A snapshot file keeps alarms, as etcd's does, and so does a copy of the directory.
		markInheritedAlarm.Hit()
		actor.CallOperator(q.Actors)
	}
	if why := q.lacks(held.State); why != "" {
		q.Failf("what was acknowledged is there, or a message says that it is lost", "%s %s",
			s.Name, why)
	}
	if _, err := held.State.Range(&pb.RangeRequest{Key: []byte("a"),
		Revision: q.owed + 1}); q.bump > 0 && err == nil {
		q.Failf("who has seen later revisions than a backup has starts over",
			"%s tells what was at revision %d, which may be another cluster's", s.Name, q.owed+1)
	}
	return false
}

// lacks says how a state differs from the first cluster's at its revision; empty: it does not.
func (q *sequel) lacks(v *statemachine.View) string {
	revision := v.Revision() - q.bump
	if revision < q.owed {
		return fmt.Sprintf("has revision %d, and is owed %d", revision, q.owed)
	}
	want := map[string]*mvccpb.KeyValue{} // looked up, never ranged
	for _, e := range q.truth.Since(0) {
		if key := string(e.GetKv().GetKey()); e.GetKv().GetModRevision() > revision {
			break
		} else if want[key] = e.GetKv(); e.GetType() == mvccpb.Event_DELETE {
			delete(want, key)
		}
	}
	has, err := presentKeys(v)
	other := func(kv *mvccpb.KeyValue) bool { return !proto.Equal(kv, want[string(kv.GetKey())]) }
	if err != nil || len(has) != len(want) || slices.ContainsFunc(has, other) {
		return fmt.Sprintf("has other keys than the %d of revision %d: %v (%v)", len(want),
			revision, has, err)
	}
	return ""
}

// hasNewKey holds a member to its promises about the key for tokens: whoever has the backup can
// make the first one, and it is replaced by switching authentication off and on.
func (q *sequel) hasNewKey(p *cluster.Process) (again bool) {
	v := p.Member.AcquireView()
	defer v.Release()
	on, _ := v.Auth()
	switch known := bytes.HasPrefix(v.TokenKey(), []byte(node.RestoredKeyPrefix)); {
	case p.Seat.MayBeDamaged:
	case on != q.auth:
		q.Failf("a restored cluster is never open", "authentication at %s is on: %v", p.Seat.Name,
			on)
	case on && known && p.Published > 0:
		q.Failf("a restored cluster is never open", "%s serves with the key that a backup tells",
			p.Seat.Name)
	}
	return false
}

// live runs the sequel, and tells the first run how that went.
func (q *sequel) live(first *Run) {
	defer q.Close()
	fault.StartFounders(q.Faults)
	q.Faults.Begin()
	q.Advance(q.chance.Duration(time.Second, 8*time.Second), nil)
	q.Faults.Heal()
	Recover(q.Run, "after its faults end")
	q.await("ready members", func() bool { return !slices.ContainsFunc(q.Present(), unpublished) })
	first.Story.Highlight("disaster recovery: a successor cluster runs, with its own faults")
	first.Counts.Sequels++
	first.World.Note(world.Judged, 0, q.World.Fingerprint(), 0)
	for _, l := range q.Story.Lines {
		first.Story.SayOf(l.Kind, "in the sequel, at %.3fs, %s", l.At.Seconds(), l.Text)
	}
	if f := q.Failure; f != nil {
		first.Failf(f.Promise, "in the sequel: %s", f.Story)
	}
}
