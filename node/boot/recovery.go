package boot

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/recovery"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/node/wire/links"
)

// With --recover, a member does not start until that recovery is done. It publishes a report, polls
// its peers' reports, and acts on recovery.Plan.Decide. After a crash it starts over: until the
// exchange, only its pledge is durable. founder.go has the steps of the member that is chosen.

// RecoveryPorts are what a recovery needs beyond a Start.
type RecoveryPorts struct {
	// FetchReport returns a peer's report. That of a build without recoveries is empty.
	FetchReport func(url string) (*recovery.Report, error)
	// Publish makes a report visible to peers before it returns. reason is for clients.
	Publish func(report recovery.Report, reason string)
	// Check, unless nil, sees each round's responses before any step. Its error ends the recovery.
	Check func([]*recovery.Response) error
	// Backup is nil for a recovery from the survivors.
	Backup Backup
	// Buckets has the member's backup bucket, if any, and then the one that it restores, if any.
	Buckets []port.Bucket
	// Dialer returns the cluster id of a member that has tried to connect in the last ListenTime.
	Dialer func() uint64
	// ClusterImplied is set if --initial-cluster only has its default, which is this member alone.
	ClusterImplied bool
	// Random returns a random number, and Date the wall-clock time.
	Random func() uint64
	Date   func() time.Time
}

// ListenTime is enough for each running member to dial a peer that has come up.
const ListenTime = 2 * links.RedialPeriod

// Backup is a bucket or a snapshot file.
type Backup interface {
	// Identify returns a text that differs between two snapshot files, or why this member cannot
	// read the backup.
	Identify() (string, error)
	// Restore calls write with the state, and the highest revision in any backup. It may call it
	// again after a failure.
	Restore(write func(offline.BuildState, int64) error, progress func(string)) error
}

// recoverer is one process's part in a recovery.
type recoverer struct {
	*Start
	RecoveryPorts
	plan   *recovery.Plan
	note   recoveryNote
	report recovery.Report
	founderState

	// reason is the last one that was published, and repeats counts its rounds.
	reason  string
	repeats int
}

// Recover returns once the recovery is done, and the directory belongs to the new cluster or is
// empty. The member must then start with JoinExisting. The caller closes Dir, if that is set.
func (s *Start) Recover(setting recovery.Setting, ports RecoveryPorts) error {
	r := &recoverer{Start: s, RecoveryPorts: ports}
	if err := r.prepare(setting); err != nil || slices.Contains(r.note.done, setting.ID()) {
		return err
	}
	for {
		r.identifyBackup()
		r.report.Dialer = r.Dialer()
		r.publish(r.reason)
		responses := r.poll()
		if r.Check != nil {
			if err := r.Check(responses); err != nil {
				return err
			}
		}
		d := r.plan.Decide(responses)
		if !d.KeepClaim || d.Action == recovery.Commit && d.KnownRevision > r.builtFor {
			r.report.Claim = recovery.Unclaimed
		}
		var err error
		switch d.Action {
		case recovery.Remember:
			return r.remember(d.By.Done)
		case recovery.Join:
			return r.join(d)
		case recovery.Pledge:
			err = r.pledge()
		case recovery.Build:
			err = r.wait(r.build(d))
		case recovery.Commit:
			if r.recordInBucket() {
				return r.commit()
			}
		case recovery.Wait:
			err = r.wait(d)
		}
		if err != nil {
			return err
		}
	}
}

// prepare opens the directory, and fills in the report.
func (r *recoverer) prepare(setting recovery.Setting) (err error) {
	if err := cmp.Or(r.checkNested(), r.checkOldWAL(), r.checkMountedIfNew()); err != nil {
		return err
	}
	if err := r.openOrMoveWAL(); errors.Is(err, datadir.ErrStockEtcd) {
		return fmt.Errorf("%w. To recover from a backup instead, set that data aside first (see "+
			"docs/offline.md#set-data-aside)", err)
	} else if err != nil {
		return err
	}
	r.note, _, err = readRecoveryNote(r.FileSystem, r.DataDir)
	if err != nil || slices.Contains(r.note.done, setting.ID()) {
		return err
	}
	if r.ForceNewCluster && !r.forceIgnored() {
		return errors.New("--recover and --force-new-cluster both create a cluster: remove one")
	}
	if r.Shadow && setting.Source != recovery.Survivors {
		return errors.New("a restored cluster is no shadow: remove --follow or --recover")
	}
	initial, err := r.InitialMembers()
	if err != nil {
		return fmt.Errorf("%w: %w", errClusterUnknown, err)
	}
	r.plan = recovery.NewPlan(setting, r.Name, initial.InitialMembers)
	r.Logger.Log(port.Warn, "this member takes part in a recovery, and serves no clients until "+
		"that is done", "recovery", setting.Name)
	r.report = recovery.Report{Done: r.note.done, Plan: r.plan.Digest,
		Pledged: r.note.pledged == setting.Name, Recorded: r.note.recorded == setting.Name,
		Surveying: true}
	if err := r.Peers.Prepare(); err != nil {
		return err
	}
	r.publish("it is reading its data")
	switch err := r.survey(); {
	case err != nil:
		return err
	case r.report.Data == nil && r.ClusterImplied && r.Reachable:
		return errClusterUnknown // or each empty member would found its own cluster
	case r.report.Data == nil:
		if err := r.Peers.Wait(ListenTime); err != nil {
			return err
		}
	}
	r.report.Surveying = false
	r.report.Dialer = r.Dialer()
	r.reason = "it is asking its peers"
	return nil
}

var errClusterUnknown = errors.New(
	"--recover needs --initial-cluster with all members, in place of any discovery flags")

// openOrMoveWAL is open for a directory that a script for etcd may have restored.
func (r *recoverer) openOrMoveWAL() error {
	err := r.open()
	if errors.Is(err, datadir.ErrWALLocation) && r.hasRestoredWAL() {
		return r.openWithoutWAL(err)
	}
	return err
}

// survey reads the old data. An error that proves no damage ends a recovery that needs that data.
func (r *recoverer) survey() (err error) {
	ident, known, _ := r.readIdentity() // the exchange replaces a damaged IDENTITY
	if !known {
		id, _, _, _ := wal.ReadIdentity(r.FileSystem.Disk(r.Dir.LogPath())) // Survey reports it
		ident.Cluster = id.Cluster
	}
	r.report.Cluster = ident.Cluster
	switch empty, readErr := r.readsEmpty(); {
	case readErr != nil:
		err = readErr
	case empty && !r.hasSnapshots():
		return r.checkMounted() // or it would report an intact member as empty
	case empty:
		r.report.Damaged = "its WAL is missing"
		return nil
	default:
		r.report.Data, err = r.data().Survey()
	}
	switch {
	case err == nil:
	case r.plan.Source == recovery.Survivors && !Repairable(r.FileSystem, err) &&
		!errors.Is(err, wal.ErrIdentity):
		return err
	default:
		r.report.Data = nil
		r.report.Damaged = err.Error()
	}
	return r.checkMounted()
}

func (r *recoverer) identifyBackup() {
	if r.Backup == nil || r.report.Backup != "" {
		return
	}
	r.publish(r.reason) // a bucket may take long to fail
	id, err := r.Backup.Identify()
	r.report.Backup, r.report.NoBackup = id, ""
	if err != nil {
		r.report.Backup, r.report.NoBackup = "", err.Error()
	}
}

func (r *recoverer) publish(reason string) {
	r.reason = reason
	r.Publish(r.report, "waiting for the recovery "+r.plan.Name+": "+reason)
}

// poll queries the members in --initial-cluster, and all others that their responses name.
func (r *recoverer) poll() (all []*recovery.Response) {
	for _, p := range r.plan.Cluster {
		all = append(all, &recovery.Response{Peer: p})
	}
	add := func(p core.Peer) {
		if !slices.ContainsFunc(all, func(known *recovery.Response) bool {
			return len(without(p.PeerURLs, known.PeerURLs)) < len(p.PeerURLs)
		}) {
			p.Name = fmt.Sprintf("%q", p.Name)
			all = append(all, &recovery.Response{Peer: p})
		}
	}
	for i := 0; i < len(all); i++ {
		m := all[i]
		if i < len(r.plan.Cluster) && m.Name == r.Name {
			m.Report = new(r.report)
		} else {
			r.query(m)
		}
		if m.Report != nil && m.Data != nil {
			for _, voter := range m.Data.Voters {
				add(voter)
			}
		}
		for _, o := range m.MemberList {
			add(core.Peer{Name: o.GetName(), PeerURLs: o.GetPeerURLs()})
		}
	}
	return all
}

func (r *recoverer) query(m *recovery.Response) {
	for _, url := range m.PeerURLs {
		report, err := r.FetchReport(url)
		if m.Err = err; err != nil {
			continue
		}
		m.Report = report
		if report.Plan != "" {
			return
		}
		cluster, members, err := r.Peers.FetchMemberList(url)
		if err == nil && (report.Cluster == 0 || report.Cluster == cluster) {
			m.Cluster, m.MemberList = cluster, members
		}
		return
	}
}

// wait publishes why the member waits, logs that at powers of two, and sleeps for a round.
func (r *recoverer) wait(d recovery.Decision) error {
	if d.Reason != r.reason {
		r.repeats = 0
	}
	r.repeats++
	r.publish(d.Reason)
	if r.repeats == 1 || r.repeats >= 16 && r.repeats&(r.repeats-1) == 0 {
		fields := []any{"recovery", r.plan.Name, "reason", d.Reason}
		if d.Detail != "" {
			fields = append(fields, "detail", d.Detail)
		}
		r.Logger.Log(port.Warn, "waiting for the recovery", fields...)
	}
	return r.Peers.Wait(RetryInterval)
}

// pledge is durable only on a disk with data, as an empty one cannot revive the old cluster.
func (r *recoverer) pledge() error {
	if r.report.HasData() {
		r.note.pledged = r.plan.Name
		if err := r.writeRecoveryNote(r.note); err != nil {
			return err
		}
	}
	r.report.Pledged = true
	return nil
}

// remember keeps the pledge of another, unfinished recovery.
func (r *recoverer) remember(done []string) error {
	note := r.note.finishing(done...)
	if !recovery.IsUsed(r.note.pledged, note.done) {
		note.pledged = r.note.pledged
	}
	r.Logger.Log(port.Info, "a peer reports that the recovery is done", "recovery", r.plan.Name)
	return r.writeRecoveryNote(note)
}

func (r *recoverer) join(d recovery.Decision) error {
	staged, err := r.Dir.Staging(false)
	if err != nil {
		return err
	}
	return r.exchange(staged, joinIdentity(d.By.Cluster, d.Member, d.By.MemberList), d.By.Done)
}

// exchange makes the staged data this member's, and records the recovery in the same step.
func (r *recoverer) exchange(staged *datadir.Staging, ident Identity, done []string) error {
	note := r.note.finishing(append(done, r.plan.ID())...)
	if r.plan.Repeatable {
		note = r.note.finishing(done...)
	}
	err := cmp.Or(r.stageIdentity(staged, ident, 0), datadir.WriteNote(r.FileSystem,
		staged.Note(datadir.RecoveriesName), note.text()))
	if err != nil {
		return err
	}
	kept, err := r.Dir.Exchange(datadir.RecoveredPrefix + r.plan.Name)
	if err != nil {
		return err
	}
	r.Logger.Log(port.Warn, "this member is recovered, and belongs to a new cluster; any old data "+
		"is kept", "recovery", r.plan.Name, "local-member-id", ident.Self,
		"cluster-id", fmt.Sprintf("%x", ident.Cluster), "kept-in", kept)
	return nil
}
