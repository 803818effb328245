package offline

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// This file recovers from permanent quorum loss, using the disks of one stopped member.
//
// Recovery keeps all entries of that member's WAL, even those above its commit index. A write is
// acknowledged once a quorum has it, and a member learns that slightly later, so the last entries
// may have been acknowledged. The clients of the other entries do not know the outcome.

// ErrNotSoleVoter is returned if a member cannot become the sole member, because it was removed or
// never joined a cluster.
var ErrNotSoleVoter = errors.New("node: cannot force a new cluster from this member")

// DataSummary summarizes a member's data after its whole WAL is applied.
type DataSummary struct {
	// Index and Term identify the last entry. Committed is the member's commit index.
	Index, Term, Committed uint64
	Revision               int64
	Members                []logentry.MemberInfo
	// Dropped lists the lost values that the new cluster omits; see NewClusterOptions.DropLost.
	Dropped statemachine.Loss
	// GapDue reports that the new cluster skips revisions when it starts.
	GapDue bool
	// CompactedAt is the new cluster's first revision if a held format has no gaps, or 0.
	CompactedAt int64
}

// replayedMember is a member's WAL, and the state replayed from it.
type replayedMember struct {
	pendingWAL *wal.Opened // the caller must call Begin or Close
	recovered  *wal.Recovered
	*replay
}

func (r *replayedMember) summary() DataSummary {
	remains := DataSummary{Revision: r.machine.Revision(), Members: r.machine.Members(), Committed: r.recovered.HardState.GetCommit()}
	remains.Index, remains.Term = r.machine.Applied()
	if s := r.recovered.Snapshot; s != nil {
		remains.Committed = max(remains.Committed, s.Index)
	}
	return remains
}

// termGap is added to the member's highest term on recovery. The lost members may have elected
// leaders since, and their terms must not be reused.
const termGap = 1000

// replayMember reads a member's disks and applies its whole WAL. It modifies nothing.
func replayMember(config core.Config, ports node.Ports) (*replayedMember, error) {
	pendingWAL, err := node.ReadLog(config, ports)
	if err != nil {
		return nil, err
	}
	r := &replayedMember{pendingWAL: pendingWAL, recovered: pendingWAL.Recovered()}
	re := &replayer{config: config, ports: ports}
	r.replay, err = re.replayLog(r.recovered)
	if err != nil {
		return nil, errors.Join(err, pendingWAL.Close())
	}
	return r, nil
}

// applyTo applies an entry to an offline state machine, as a running member would, stopping at
// revision until.
func (re *replayer) applyTo(machine *statemachine.Machine, e *raftpb.Entry, until int64) error {
	proposal, err := decodeEntry(e, re.config.KnownFormat)
	if err != nil {
		return err
	}
	return applyDecoded(machine, e, proposal, until)
}

// decodeEntry returns an entry's payload, or nil if it has none.
func decodeEntry(e *raftpb.Entry, known format.Version) (*logentry.Proposal, error) {
	p, err := core.Decode(e, known, nil)
	return p.Proposal, err
}

// applyDecoded is applyTo for an entry that decodeEntry has read.
func applyDecoded(machine *statemachine.Machine, e *raftpb.Entry, proposal *logentry.Proposal,
	until int64) error {
	if proposal == nil {
		machine.ApplyNothing(e.GetIndex(), e.GetTerm())
	} else {
		machine.ApplyUntil(until, e.GetIndex(), e.GetTerm(), proposal)
	}
	return machine.Undecided()
}

var (
	markForcedNewCluster    = mark.Rare("a forced start makes a member the sole member")
	markUncommittedTailKept = mark.Rare("a forced start keeps entries above the commit index")
)

// ForceNewCluster forces a new cluster in place: it makes a stopped member the sole member. The
// member id, cluster id and Raft log are kept. Appended entries remove the other members, so one
// that returns learns that it was removed, and skip revisions. That holds for a sole member too, as
// its data may be an old copy. ForceNewCluster uses the disks, wall clock and logger of ports.
//
// The WAL stays as it is, and changed is false, if there is nothing to append, as with empty disks.
// Since data format 13, a member with data begins a new cluster history.
func ForceNewCluster(
	config core.Config, ports node.Ports,
) (remains DataSummary, changed bool, err error) {
	if config, err = config.WithDefaults(); err != nil {
		return remains, false, err
	}
	r, err := replayMember(config, ports)
	if err != nil {
		return remains, false, err
	}
	defer r.close()
	remains = r.summary()
	changes := r.singleMemberChanges(uint64(config.ID), membership.NewDiskID(&config))
	if _, isMember := r.machine.Member(uint64(config.ID)); !isMember && !r.recovered.Empty {
		return remains, false, errors.Join(fmt.Errorf("%w: according to its WAL, which ends with "+
			"entry %d, member %x is not in cluster %x", ErrNotSoleVoter, remains.Index,
			uint64(config.ID), config.ClusterID), r.pendingWAL.Close())
	}
	hasBackups := r.machine.BackupProgress().History != ""
	if r.recovered.Empty {
		return remains, false, r.pendingWAL.Close()
	}
	_, restored := membership.BaseOf(r.recovered)
	gap := r.forcedGap(restored, ports)
	remains.GapDue = gap != logentry.Gap{}
	if len(changes) == 0 && !r.hasUncommittedConfChange(remains.Committed) && !hasBackups &&
		!remains.GapDue {
		// An earlier attempt may have crashed before it recorded the new history.
		err := beginHistory(&config, ports, r.machine.Format())
		return remains, false, errors.Join(err, r.pendingWAL.Close())
	}
	if restored {
		// A restored state is in the oldest format, but gets a history, as at a bootstrap. Do this
		// first: once the WAL has grown, a retry cannot detect the restore.
		if err := beginHistory(&config, ports, format.Admission); err != nil {
			return remains, false, errors.Join(err, r.pendingWAL.Close())
		}
	}
	if err := ports.PrepareDir(); err != nil {
		return remains, false, errors.Join(err, r.pendingWAL.Close())
	}
	log, err := r.pendingWAL.Begin()
	if err != nil {
		return remains, false, fmt.Errorf("open the WAL: %w", err)
	}
	var batch wal.Batch
	if remains.GapDue && holdsOlderFormat(r.machine) {
		remains.GapDue = false
		remains.CompactedAt = gap.Next
		batch, err = r.forceInHeldFormat(changes, gap.Next)
		if err != nil {
			return remains, false, errors.Join(err, log.Close())
		}
	} else {
		batch = r.applyMemberChanges(uint64(config.ID), changes, gap)
	}
	markForcedNewCluster.Hit()
	markUncommittedTailKept.HitIf(remains.Index > remains.Committed)
	if err := writeAndCloseWAL(log, batch, ports.SnapshotDisk); err != nil {
		return remains, true, err
	}
	return remains, true, beginHistory(&config, ports, r.machine.Format())
}

// forcedGap returns the revisions that a forced start skips, if any. A shadow has its source's, and
// for restored data that has never run, the restore has decided.
func (r *replayedMember) forcedGap(restored bool, ports node.Ports) logentry.Gap {
	due := r.machine.DueGap()
	if r.config.KnownFormat < format.Gaps || r.machine.Following().Phase.Follows() ||
		restored && !due.Due {
		return logentry.Gap{}
	}
	var now time.Time
	if ports.WallClock != nil {
		now = ports.WallClock.Date()
	}
	return core.ChooseGap(ports.Logger, now, r.machine.Revision(), due.Known)
}

// beginHistory starts a new cluster history, because the other members may continue the old one.
func beginHistory(config *core.Config, ports node.Ports, version format.Version) error {
	if version < format.Admission {
		return nil // a history needs the disk ids of its members, which this state cannot record
	}
	// Removed members accept their removal only from a peer with the same origin (port.Formats), or
	// an unknown one.
	var origin identity.Origin
	record, err := identity.Read(ports.WALDisk, ports.SnapshotDisk)
	if err == nil && record.Final {
		origin = record.Genesis.Origin()
	}
	return identity.Write(ports.WALDisk, ports.SnapshotDisk, identity.Record{
		Disk:    record.Disk, // both copies must agree on it after a crash between the writes
		Genesis: identity.ForcedGenesis(config.ID, membership.NewDiskID(config), origin),
		Final:   true,
	})
}

// hasUncommittedConfChange reports whether the WAL has a membership change above the commit index.
// Startup would not apply it, and so would wait for a member that it removes.
func (r *replayedMember) hasUncommittedConfChange(committed uint64) bool {
	return slices.ContainsFunc(r.recovered.Entries, func(e *raftpb.Entry) bool {
		return e.GetIndex() > committed && e.GetType() != raftpb.EntryNormal
	})
}

// singleMemberChanges returns the changes that make self the sole member, and a voter. If its WAL
// ends before its admission, they also admit disk.
func (r *replayedMember) singleMemberChanges(
	self uint64, disk identity.DiskID,
) (changes []logentry.MemberChange) {
	for _, m := range r.machine.Members() {
		switch {
		case m.ID != self:
			changes = append(changes, logentry.MemberChange{Kind: logentry.Remove, Member: logentry.MemberInfo{ID: m.ID}})
		case m.Pending:
			activate := logentry.MemberChange{Kind: logentry.Activate, Member: logentry.MemberInfo{ID: m.ID}}
			changes = slices.Insert(changes, 0, activate)
		case m.Learner: // first, as there must always be a voter
			changes = append([]logentry.MemberChange{{Kind: logentry.Promote, Member: logentry.MemberInfo{ID: m.ID}}}, changes...)
		}
	}
	if m, _ := r.machine.Member(self); m.Vacant {
		admitted := logentry.MemberInfo{ID: self, Disk: uint64(disk)}
		admit := logentry.MemberChange{Kind: logentry.Admit, Member: admitted}
		changes = slices.Insert(changes, 0, admit)
	}
	return changes
}

// applyMemberChanges encodes changes as entries, and applies them. They are self's proposals, in
// its new incarnation and a new term, and they commit the whole WAL. The last entries end the
// removed members' departures (statemachine.DepartureDone), so that their messages are never
// accepted: they may still form a quorum. The gap, unless it is zero, follows them.
func (r *replayedMember) applyMemberChanges(
	self uint64, changes []logentry.MemberChange, gap logentry.Gap,
) wal.Batch {
	last, term := r.machine.Applied()
	term = max(term, r.recovered.HardState.GetTerm()) + termGap
	version := r.machine.Format()
	var batch wal.Batch
	next := func() logentry.Origin {
		return logentry.Origin{Proposer: self, Incarnation: r.recovered.Incarnation,
			Sequence: uint64(len(batch.Entries) + 1)}
	}
	write := func(entry *raftpb.Entry) {
		last++
		entry.Index = new(last)
		entry.Term = new(term)
		batch.Entries = append(batch.Entries, entry)
		if err := (&replayer{config: core.Config{KnownFormat: version}}).applyTo(r.machine, entry, math.MaxInt64); err != nil {
			panic(fmt.Sprintf("node: apply a forced membership change: %v", err))
		}
	}
	// End the backup series first: from here on, the bucket and the lost members may have other
	// entries.
	if history := r.machine.BackupProgress().History; history != "" {
		end := logentry.Proposal{Origin: next(),
			Note: &logentry.BackupNote{History: history, Ends: true}}
		write(&raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Data: end.Encode(version)})
	}
	for i := range changes {
		changes[i].By = statemachine.MemberCaller
		var origin logentry.Origin
		if version > format.Batches { // in older formats, a change has no origin
			origin = next()
		}
		e := logentry.NewChange(origin, &changes[i], version)
		write(core.ChangeEntry(e.Change, e.Encode(version)))
	}
	for _, m := range r.machine.Departing() {
		farewell := logentry.NewBatch(next(), []*pb.InternalRaftRequest{statemachine.DepartureDone(m.ID)})
		write(&raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Data: farewell.Encode(version)})
	}
	if gap != (logentry.Gap{}) {
		if version < format.Gaps {
			version = format.Gaps
			raise := logentry.Proposal{Origin: next(), Raise: version}
			write(&raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Data: raise.Encode(version)})
		}
		noOp := &pb.InternalRaftRequest{DowngradeVersionTest: &pb.DowngradeVersionTestRequest{}}
		skip := logentry.NewBatch(next(), []*pb.InternalRaftRequest{noOp})
		skip.Gap = gap
		write(&raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Data: skip.Encode(version)})
	}
	if members := r.machine.Members(); len(members) != 1 || !members[0].Votes() {
		panic(fmt.Sprintf("node: member %x should be the sole voter after %d changes, but the members are %v", self, len(changes), members))
	}
	batch.HardState = &raftpb.HardState{Term: &term, Vote: new(self), Commit: &last}
	return batch
}

// writeAndCloseWAL writes a last batch, records the watermark, and closes the WAL.
func writeAndCloseWAL(log *wal.Log, batch wal.Batch, snapshotDisk port.Disk) error {
	if err := log.Write(batch); err != nil {
		return errors.Join(err, log.Close())
	}
	watermark, _, err := wal.OpenWatermark(snapshotDisk, log.Watermark())
	if err == nil {
		err = watermark.Close()
	}
	return errors.Join(err, log.Close())
}

// ErrNothingLeft is returned if a member's disks have no cluster data.
var ErrNothingLeft = errors.New("node: there is nothing to recover: no entry was ever written")

// NewClusterOptions holds the options for recovering a new cluster.
type NewClusterOptions struct {
	// Cluster is the new cluster's id. It isolates the new cluster from old members that return.
	Cluster uint64
	// PeerURLs, if any, replace the member's peer URLs.
	PeerURLs []string
	// Keep lists other members, by name or hexadecimal id, that stay in the new cluster as learners
	// without data.
	Keep []string
	// Founding, unless nil, replaces PeerURLs and Keep. The founder keeps its member id.
	Founding *Founding
	Revisions
	// DropLost discards lost values, as statemachine.Machine.DropLostValues describes. Otherwise
	// they cause a LostError.
	DropLost bool
}

// FindMember finds a member by its name, its ID, or NAME=PEER-URL. The last form also names a
// member that has not started yet, such as one that an earlier recovery kept.
func (r *DataSummary) FindMember(name string) (member logentry.MemberInfo, err error) {
	var known []string
	var advice string
	namePart, url, _ := strings.Cut(name, "=")
	for _, m := range r.Members {
		if slices.Contains(m.PeerURLs, url) && (m.Name == "" || m.Name == namePart) {
			m.Name = namePart
			return m, nil
		}
		if m.Name == "" {
			advice = ". A member that has not started has no name yet: give it as NAME=PEER-URL"
		}
		if m.Name == name || fmt.Sprintf("%x", m.ID) == name {
			return m, nil
		}
		known = append(known,
			fmt.Sprintf("%s (%x) at %s", escapeName(m.Name), m.ID, strings.Join(m.PeerURLs, " ")))
	}
	return member, fmt.Errorf("the old cluster had no member %q; its members were %s%s",
		name, strings.Join(known, ", "), advice)
}

// RecoverAsNew recovers a new cluster from a member's data, and writes it to the disks of to. The
// member keeps its id, and becomes the only voter. Its own disks are not modified. RecoverAsNew
// uses the disks and loggers of ports and to. The observer, if any, receives the entries that now
// count as committed.
func RecoverAsNew(config core.Config, ports node.Ports, opts NewClusterOptions, to node.Ports) (remains DataSummary, err error) {
	if config, err = config.WithDefaults(); err != nil {
		return remains, err
	}
	r, err := replayMember(config, ports)
	if err != nil {
		return remains, err
	}
	defer r.close()
	remains = r.summary()
	if err := r.pendingWAL.Close(); err != nil {
		return remains, err
	}
	if remains.Index == 0 {
		return remains, ErrNothingLeft
	}
	// The ids of added members are derived partly from the incarnation, so it must advance.
	if err := remains.writeNewCluster(config, r.replay, max(remains.Term, r.recovered.HardState.GetTerm()), r.recovered.Incarnation+1, opts, to); err != nil {
		return remains, err
	}
	if ports.Observer != nil {
		for _, e := range r.recovered.Entries {
			ports.Observer.Committed(core.LogEntry{Index: e.GetIndex(), Term: e.GetTerm(), Data: e.GetData()})
		}
	}
	return remains, nil
}

// writeNewCluster writes state as a new cluster's initial state. term is the highest that the
// member has seen, and incarnation is its next one.
func (r *DataSummary) writeNewCluster(config core.Config, state *replay, term, incarnation uint64, opts NewClusterOptions, to node.Ports) error {
	if opts.Founding != nil {
		opts.PeerURLs = opts.Founding.Founder.PeerURLs
	}
	members, confState, err := r.newMembership(uint64(config.ID), opts)
	if err != nil {
		return err
	}
	config.ClusterID = opts.Cluster
	config.RunID = opts.Cluster + term // the cluster id is the only random input offline
	machine := state.machine
	if !opts.chosen() && holdsOlderFormat(machine) {
		gap := core.ChooseGap(state.ports.Logger, opts.Now, machine.Revision(), opts.KnownRevision)
		r.CompactedAt = gap.Next
		opts.StartRevision = r.CompactedAt
	}
	skip, err := opts.skip(machine.Revision())
	if err != nil {
		return err
	}
	opts.ScheduleGap(machine) // first, as it may raise the format version
	r.GapDue = machine.DueGap().Due
	for i := range members[1:] { // the kept members restart with empty disks
		members[1+i].Vacant = machine.Format() >= format.Admission
	}
	if opts.Founding != nil {
		opts.Founding.install(machine, &config)
	} else {
		machine.RecoverAsNew(members, core.EncodeConfState(confState))
	}
	// Bump the revision first, so that lost values in the history that it compacts do not count.
	machine.SkipRevisions(skip)
	r.Dropped, err = state.checkOrDropLost(opts.DropLost)
	if err != nil {
		return err
	}
	r.Revision = machine.Revision() - skip
	if err := state.writeTo(config, to, term+termGap, incarnation); err != nil {
		return err
	}
	return beginHistory(&config, to, machine.Format())
}

// newMembership returns the members of the new cluster.
func (r *DataSummary) newMembership(self uint64, opts NewClusterOptions) (members []logentry.MemberInfo, cs *raftpb.ConfState, err error) {
	voter, err := r.FindMember(fmt.Sprintf("%x", self))
	if len(opts.PeerURLs) > 0 {
		voter.PeerURLs = opts.PeerURLs
	} else if err != nil {
		return nil, nil, fmt.Errorf("%w: it was removed from the old cluster, so its address is "+
			"unknown: specify its peer URLs", ErrNotSoleVoter)
	}
	voter.ID = self
	voter.Learner = false
	voter.Pending = false
	voter.Vacant = false
	members, cs = append(members, voter), &raftpb.ConfState{Voters: []uint64{self}}
	for _, name := range opts.Keep {
		learner, err := r.FindMember(name)
		switch {
		case err != nil:
			return nil, nil, err
		case slices.ContainsFunc(members, func(m logentry.MemberInfo) bool { return m.ID == learner.ID }):
			continue // self, or a duplicate
		}
		members = append(members, logentry.MemberInfo{ID: learner.ID, PeerURLs: learner.PeerURLs, Learner: true})
		cs.Learners = append(cs.Learners, learner.ID)
	}
	return members, cs, nil
}
