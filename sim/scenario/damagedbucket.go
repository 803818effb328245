package scenario

import (
	"bytes"
	"errors"
	"io"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

const (
	invariantRealState = "a restore gives one cluster's state, and after a drill this cluster's"
	invariantDrill     = "a restore drill passes once the bucket is left alone"
)

// bucketDamage is the state of DamagesBucket.
type bucketDamage struct {
	*Run
	rng    *prng.Source
	series string
	// cloneStates are the states that only the clone had.
	cloneStates []core.IndexedHash
}

// DamagesBucket lets a clone of the members' memory write to their series, and loses or truncates
// objects. No restore or drill may be misled, and the leader must make its state restorable again.
func DamagesBucket(r *Run) {
	if !r.begin(hasBackups(r) &&
		r.Leader().Process.Member.Status().Format >= format.BackupLinks) || !awaitStableLeader(r) {
		return
	}
	leaders := r.Counts.Leaders
	d := &bucketDamage{Run: r, rng: r.World.Stream("bucket damage")}
	var uploads []statemachine.BackupProgress
	for range 3 {
		putAuditKey(r)
		if err := d.drill(uploadTimeout); err != nil {
			r.Failf(invariantDrill, "without any damage: %v", err)
		}
		awaitUpload(r)
		uploads = append(uploads, backupState(r))
	}
	if r.Failure != nil || r.skipIf(r.Counts.Leaders != leaders, skips.LeaderChange) {
		return
	}
	d.series = uploads[0].History
	cloned := d.rng.Permille(600)
	if cloned {
		d.clone(uploads[d.rng.Intn(len(uploads)):])
	}
	if !cloned || d.rng.Permille(500) {
		d.damageObject()
	}
	d.checkRestores(uploads[0].Uploaded)
	deadline := r.World.Now() + uploadTimeout
	wait := 2*r.Setup.UploadInterval() + r.Setup.Ticks(4) // for a write such as a lease checkpoint
	for err := d.drill(0); err != nil && r.Failure == nil; err = d.drill(wait) {
		// To a later leader, the clone's objects may look like those of its predecessor.
		if r.skipIf(cloned && r.Counts.Leaders != leaders, skips.LeaderChange) {
			return
		}
		if r.World.Now() > deadline {
			r.Failf(invariantDrill, "%v after the damage: %v", uploadTimeout, err)
		}
		r.sleep(wait)
	}
}

// set changes the bucket unseen by the checks of the cluster's own uploads.
func (d *bucketDamage) set(o archive.Object, content []byte) {
	changed := d.Bucket.Changed
	d.Bucket.Changed = nil
	d.Bucket.Set(o.Name(), content)
	d.Bucket.Changed = changed
}

func (d *bucketDamage) list(series string, from uint64) *offline.BucketReader {
	catalog, _ := archive.ListFrom(d.Bucket, series, from) // the bucket is available
	return &offline.BucketReader{Bucket: d.Bucket, Catalog: catalog}
}

// clone uploads the segments of a cluster that was copied after uploads[0]. They often end where
// the original's do, so that only their links tell them apart.
func (d *bucketDamage) clone(uploads []statemachine.BackupProgress) {
	start := offline.RecoveryTarget{Index: uploads[0].Uploaded}
	m, _, err := d.list(d.series, 0).StateAt(start, store.External{})
	if err != nil {
		return // it has been pruned
	}
	d.Story.Highlight("a clone continues the backup series after entry %d", start.Index)
	prev := uploads[0].Uploads.LastID
	for n := range 1 + d.rng.Intn(3) {
		index, _ := m.Applied()
		end := index + 1 + uint64(d.rng.Intn(4))
		if n+1 < len(uploads) && d.rng.Permille(700) {
			end = max(index+1, uploads[n+1].Uploaded)
		}
		prev = d.uploadAsClone(m, prev, end)
	}
}

// uploadAsClone applies and uploads puts up to an entry, and returns the segment's ID.
func (d *bucketDamage) uploadAsClone(m *statemachine.Machine, prev, end uint64) uint64 {
	applied, term := m.Applied()
	var entries []*raftpb.Entry
	for index := applied + 1; index <= end; index++ {
		origin := logentry.Origin{Proposer: m.Members()[0].ID, Incarnation: math.MaxUint64,
			Sequence: uint64(len(d.cloneStates) + 1)}
		e := logentry.NewBatch(origin, clonePut(m))
		entries = append(entries,
			&raftpb.Entry{Index: new(index), Term: &term, Data: e.Encode(m.Format())})
		m.Apply(index, term, e, false)
		d.cloneStates = append(d.cloneStates, core.IndexedHash{Index: index, Hash: m.StateHash()})
	}
	// The date decides the order in a listing.
	date := d.LatestDate().Add(-d.rng.Duration(0, 6*d.Setup.UploadInterval()))
	o := archive.Object{History: d.series, Kind: archive.Log, First: applied + 1, Prev: prev,
		Point: archive.Point{Index: end, Revision: m.Revision(), UnixMs: date.UnixMilli()}}
	o.ID = archive.LinkID(prev, o.Point, m.StateHash())
	var content bytes.Buffer
	w := archive.NewLogWriter(&content, o)
	for _, e := range entries {
		_ = w.Add(e) // they are in order, and a buffer does not fail
	}
	_ = w.End(m.StateHash())
	d.set(o, content.Bytes())
	return o.ID
}

// clonePut returns requests that change the data. A put that is denied, or refused for an alarm,
// would leave the clone with the original's data, and a drill would rightly pass.
func clonePut(m *statemachine.Machine) (batch []*pb.InternalRaftRequest) {
	for _, a := range m.Publish().Alarms() {
		batch = append(batch, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{
			Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.GetMemberID(), Alarm: a.GetAlarm()}})
	}
	batch = append(batch, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("clone")}})
	for _, r := range batch {
		statemachine.MemberCaller.Sign(r)
	}
	return batch
}

// damageObject loses or truncates the newest full backup, or a recent segment.
func (d *bucketDamage) damageObject() {
	c := d.list(d.series, 0).Catalog
	recent := slices.Concat(c.FullBackups[len(c.FullBackups)-1:], c.Logs[max(0, len(c.Logs)-3):])
	o := recent[d.rng.Intn(len(recent))]
	if d.rng.Permille(500) {
		d.Story.Highlight("the bucket loses %s", o.Name())
		d.set(o, nil)
		return
	}
	d.Story.Highlight("the bucket truncates %s", o.Name())
	in, _ := d.Bucket.Get(o.Name()) // it is listed
	content, _ := io.ReadAll(in)
	d.set(o, content[:d.rng.Intn(2)*d.rng.Intn(len(content))])
}

// checkRestores restores some entries from an index on, with each branch that a failure offers.
func (d *bucketDamage) checkRestores(first uint64) {
	from := d.list(d.series, 0)
	last := max(first, from.Catalog.End().Index)
	for _, index := range []uint64{0, last - 1, first + uint64(d.rng.Intn(int(last-first+1)))} {
		for branches := []offline.ForkBranch{{}}; len(branches) > 0; branches = branches[1:] {
			from.Branch = branches[0].Name
			m, point, err := from.StateAt(offline.RecoveryTarget{Index: index}, store.External{})
			if fork, ok := errors.AsType[*offline.ForkError](err); ok && from.Branch == "" {
				branches = append(branches, fork.Branches...)
			}
			if err == nil && !d.isOwn(m) &&
				!slices.Contains(d.cloneStates, core.IndexedHash{Index: point.Index, Hash: m.StateHash()}) {
				d.Failf(invariantRealState, "branch %q gives a state at %v that no cluster had",
					from.Branch, point)
			}
		}
	}
}

func (d *bucketDamage) isOwn(m *statemachine.Machine) bool {
	index, _ := m.Applied()
	hash, known := d.Checks.States.At(index)
	return known && hash == m.StateHash()
}

// drill runs a restore drill. If it passes, a restore must give the cluster's current state.
func (d *bucketDamage) drill(wait time.Duration) error {
	deadline := d.World.Now() + wait
	written := backupState(d.Run).Written
	drill := offline.Drill{Bucket: d.Bucket,
		Sample: func() (*inspectpb.BackupState, error) {
			if !awaitStableLeader(d.Run) {
				return nil, errors.New("no leader")
			}
			v := d.Leader().Process.Member.AcquireView()
			defer v.Release()
			return node.BackupStateOf(v), nil
		},
		Wait: func() bool {
			d.sleep(min(wait, d.Setup.Ticks(1)))
			return d.World.Now() < deadline
		},
	}
	series, _, err := drill.Run(offlineMeans(d.Run))
	if err != nil || d.series == "" {
		return err
	}
	m, point, err := d.list(series, math.MaxUint64).StateAt(offline.RecoveryTarget{}, store.External{})
	if err != nil || !d.isOwn(m) || point.Index < written {
		d.Failf(invariantRealState, "a drill passes after entry %d, but a restore gives another "+
			"state, at %v (error: %v)", written, point, err)
	}
	return nil
}
