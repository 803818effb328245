package offline

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/identity"
	"github.com/detcd/detcd/node/internal/lineage"
	"github.com/detcd/detcd/node/internal/membership"
	"github.com/detcd/detcd/node/internal/recovery"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// This file is for clusters that have lost their quorum for good. Such a cluster goes on from what one member has on its disks. It works on the disks of a
// member that does not run.
//
// All entries of that member's log count, also those of which it did not know yet that they are committed. A write is acknowledged when a majority has it, and a
// member learns of that a moment later. So the last entries may be acknowledged ones. Those that are not belong to requests whose clients don't know the outcome.

// ErrNotAlone is returned where a member can't be made the only one: its cluster has removed it, or it never was a part of one.
var ErrNotAlone = recovery.ErrNotAlone

// Remains is what a member's disks hold of its cluster, once all of its log is applied.
type Remains struct {
	// Index and Term are the last entry's; Committed is the last entry that the member knew to be committed.
	Index, Term, Committed uint64
	Revision               int64
	Members                []statemachine.MemberInfo
	// Dropped is what a new cluster does without: see Refounding.DropLost.
	Dropped statemachine.Loss
}

// replayedMember are what was read for it.
type replayedMember struct {
	pendingWAL *wal.Found // its Begin or Close must follow
	recovered  *wal.Recovered
	*replay
}

func (r *replayedMember) summary() Remains {
	t := Remains{Revision: r.machine.Revision(), Members: r.machine.Members(), Committed: r.recovered.HardState.GetCommit()}
	t.Index, t.Term = r.machine.Applied()
	if s := r.recovered.Snapshot; s != nil {
		t.Committed = max(t.Committed, s.Index)
	}
	return t
}

// termGap is by how many terms the cluster goes on after the last one that the member has heard of. The lost members may have elected leaders since, and what these did must not be taken
// for what is done now.
const termGap = 1000

// replayMember reads a member's disks and applies all that its log holds. It changes nothing on them.
func replayMember(config node.Config, ports node.Ports) (*replayedMember, error) {
	pendingWAL, err := node.ReadLog(config, ports)
	if err != nil {
		return nil, err
	}
	r := &replayedMember{pendingWAL: pendingWAL, recovered: pendingWAL.Recovered()}
	c := &replayer{config: config, ports: ports}
	if r.replay, err = c.replayLog(r.recovered); err != nil {
		return nil, errors.Join(err, pendingWAL.Close())
	}
	return r, nil
}

// applyTo applies an entry to a machine that is not this member's own, up to a revision. It does to the state what Member.apply does.
func (c *replayer) applyTo(machine *statemachine.Machine, e *raftpb.Entry, until int64) error {
	envelope, err := decodeEntry(e, c.config.KnownFormat)
	if err != nil {
		return err
	}
	return applyDecoded(machine, e, envelope, until)
}

// decodeEntry returns what an entry asks for; nil: nothing.
func decodeEntry(e *raftpb.Entry, known format.Version) (*statemachine.Envelope, error) {
	p, err := core.Decode(e, known, nil)
	return p.Envelope, err
}

// applyDecoded is applyTo for an entry that decodeEntry has read.
func applyDecoded(machine *statemachine.Machine, e *raftpb.Entry, envelope *statemachine.Envelope,
	until int64) error {
	if envelope == nil {
		machine.ApplyNothing(e.GetIndex(), e.GetTerm())
	} else {
		machine.ApplyUntil(until, e.GetIndex(), e.GetTerm(), envelope)
	}
	return machine.Undecided()
}

var (
	markForcedNewCluster    = mark.Rare("a member is made the only one of its cluster")
	markUncommittedTailKept = mark.Rare("a cluster goes on from a log whose last entries were not known to be committed")
)

// StandAlone makes a member that does not run the only one of its cluster. The ids of the member and of the cluster stay, and so does everything in the log. The other members are
// removed by entries at its end, as if the cluster had done so: a member that comes back is told that it was removed. Of ports it uses the disks and the logger. Where the
// member is the only one already and has no backups in a bucket, or its disks are empty, its log
// stays as it is, and changed is false. From format 13 on, a member with data begins a new history.
func StandAlone(config node.Config, ports node.Ports) (remains Remains, changed bool, err error) {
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
	if _, member := r.machine.Member(uint64(config.ID)); !member && !r.recovered.Empty {
		return remains, false, errors.Join(fmt.Errorf("%w: according to its WAL, which ends with "+
			"entry %d, member %x is not in cluster %x", ErrNotAlone, remains.Index,
			uint64(config.ID), config.ClusterID), r.pendingWAL.Close())
	}
	hasBackups := r.machine.Shipping().History != ""
	if r.recovered.Empty {
		return remains, false, r.pendingWAL.Close()
	}
	if len(changes) == 0 && !r.hasUncommittedConfChange(remains.Committed) && !hasBackups {
		// An earlier attempt may have ended before the new history was recorded.
		err := beginHistory(&config, ports, r.machine.Format())
		return remains, false, errors.Join(err, r.pendingWAL.Close())
	}
	if _, restored := membership.BaseOf(r.recovered, config.KnownFormat); restored {
		// A restored state is in the oldest format, but no older build has to join its cluster. Once
		// the log has grown, a repeated attempt could not tell that.
		if err := beginHistory(&config, ports, format.Admission); err != nil {
			return remains, false, errors.Join(err, r.pendingWAL.Close())
		}
	}
	log, err := r.pendingWAL.Begin()
	if err != nil {
		return remains, false, fmt.Errorf("open the WAL: %w", err)
	}
	batch := r.applyMemberChanges(uint64(config.ID), changes)
	markForcedNewCluster.Hit()
	markUncommittedTailKept.HitIf(remains.Index > remains.Committed)
	if err := writeAndCloseWAL(log, batch, ports.SnapshotDisk); err != nil {
		return remains, true, err
	}
	return remains, true, beginHistory(&config, ports, r.machine.Format())
}

// beginHistory gives a forced member a history of its own: the others may go on with the old one.
func beginHistory(config *node.Config, ports node.Ports, version format.Version) error {
	if version < format.Admission {
		return nil // members of an older build must be able to join
	}
	// The removed members obey their dismissal only if it has their origin, or an unknown one.
	var origin identity.Origin
	record, err := lineage.Read(ports.WALDisk, ports.SnapshotDisk)
	if err == nil && record.Final {
		origin = record.Genesis.Origin()
	}
	return lineage.Write(ports.WALDisk, ports.SnapshotDisk, lineage.Record{
		Disk:    record.Disk, // the copies must agree on it after a crash between them
		Genesis: identity.Forced(config.ID, membership.NewDiskID(config), origin),
		Final:   true,
	})
}

// hasUncommittedConfChange says whether the log has a change of the members that is not known to be committed.
// A start would not apply it, and so would wait for a member that it removes.
func (r *replayedMember) hasUncommittedConfChange(committed uint64) bool {
	return slices.ContainsFunc(r.recovered.Entries, func(e *raftpb.Entry) bool {
		return e.GetIndex() > committed && e.GetType() != raftpb.EntryNormal
	})
}

// singleMemberChanges are the changes after which a member is the only one, and votes. If its log ends
// before its admission, disk is recorded for it.
func (r *replayedMember) singleMemberChanges(
	self uint64, disk identity.DiskID,
) (changes []statemachine.MemberChange) {
	for _, m := range r.machine.Members() {
		switch {
		case m.ID != self:
			changes = append(changes, statemachine.MemberChange{Kind: statemachine.Remove, Member: statemachine.MemberInfo{ID: m.ID}})
		case m.Pending:
			activate := statemachine.MemberChange{Kind: statemachine.Activate, Member: statemachine.MemberInfo{ID: m.ID}}
			changes = slices.Insert(changes, 0, activate)
		case m.Learner: // first, as somebody must vote at any time
			changes = append([]statemachine.MemberChange{{Kind: statemachine.Promote, Member: statemachine.MemberInfo{ID: m.ID}}}, changes...)
		}
	}
	if m, _ := r.machine.Member(self); m.Vacant {
		admitted := statemachine.MemberInfo{ID: self, Disk: uint64(disk)}
		admit := statemachine.MemberChange{Kind: statemachine.Admit, Member: admitted}
		changes = slices.Insert(changes, 0, admit)
	}
	return changes
}

// applyMemberChanges makes entries of changes, and applies them. They are proposals of the member's in
// the incarnation that has just begun, in a term of its own. All that is in the log is committed by
// them. Farewells come last, so the removed members are never heard: they may still be a majority
// that goes on by itself.
func (r *replayedMember) applyMemberChanges(self uint64, changes []statemachine.MemberChange) wal.Batch {
	last, term := r.machine.Applied()
	term = max(term, r.recovered.HardState.GetTerm()) + termGap
	version := r.machine.Format()
	var batch wal.Batch
	next := func() statemachine.Origin {
		return statemachine.Origin{Proposer: self, Incarnation: r.recovered.Incarnation,
			Sequence: uint64(len(batch.Entries) + 1)}
	}
	write := func(entry *raftpb.Entry) {
		last++
		entry.Index, entry.Term = new(last), new(term)
		batch.Entries = append(batch.Entries, entry)
		if err := (&replayer{config: node.Config{KnownFormat: version}}).applyTo(r.machine, entry, math.MaxInt64); err != nil {
			panic(fmt.Sprintf("node: a change of the members can't be read back: %v", err))
		}
	}
	// First: the bucket may have other entries from here on, and so may the lost members.
	if history := r.machine.Shipping().History; history != "" {
		end := statemachine.Envelope{Origin: next(),
			Note: &statemachine.ShipNote{History: history, Ends: true}}
		write(&raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Data: end.Encode(version)})
	}
	for i := range changes {
		changes[i].By = statemachine.Itself
		var origin statemachine.Origin
		if version > format.Batches { // there no change has an origin
			origin = next()
		}
		e := statemachine.NewChange(origin, &changes[i], version)
		write(node.ChangeEntry(e.Change, e.Encode(version)))
	}
	for _, m := range r.machine.Departing() {
		farewell := statemachine.NewBatch(next(), []*pb.InternalRaftRequest{statemachine.Farewell(m.ID)})
		write(&raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Data: farewell.Encode(version)})
	}
	if members := r.machine.Members(); len(members) != 1 || !members[0].Votes() {
		panic(fmt.Sprintf("node: member %x should be the only one after %d changes, but the members are %v", self, len(changes), members))
	}
	batch.HardState = &raftpb.HardState{Term: &term, Vote: new(self), Commit: &last}
	return batch
}

// writeAndCloseWAL writes a last batch into a log, notes how far it reaches, and closes it.
func writeAndCloseWAL(log *wal.Log, batch wal.Batch, snapshotDisk port.Disk) error {
	if err := log.Write(batch); err != nil {
		return errors.Join(err, log.Close())
	}
	watermark, _, err := wal.OpenReach(snapshotDisk, log.Reach())
	if err == nil {
		err = watermark.Close()
	}
	return errors.Join(err, log.Close())
}

// ErrNothingLeft is returned where a member's disks hold nothing of its cluster.
var ErrNothingLeft = recovery.ErrNothingLeft

// Refounding says how a new cluster begins.
type Refounding struct {
	// Cluster is the new cluster's id. Members of the old one, should any come back, and the new one's have nothing to do with each other.
	Cluster uint64
	// PeerURLs, if any, are where the member will be reached. Else that stays as it was.
	PeerURLs []string
	// Keep are other members that the new cluster has from the beginning, as learners that have no data yet: by name, or by id in hexadecimal.
	Keep []string
	// RevisionBump, unless 0, is how many revisions later the new cluster begins, with all before compacted.
	RevisionBump int64
	// DropLost has it begin without the values that are lost, as statemachine.Machine.Drop says. Else
	// they are a LostError.
	DropLost bool
}

// FindMember finds a member by its name, its ID, or NAME=PEER-URL. The last form also names a
// member that has not started yet, such as one that an earlier recovery kept.
func (r *Remains) FindMember(name string) (member statemachine.MemberInfo, err error) {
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
		known = append(known, fmt.Sprintf("%s (%x) at %s", m.Name, m.ID, strings.Join(m.PeerURLs, " ")))
	}
	return member, fmt.Errorf("the old cluster had no member %q; its members were %s%s",
		name, strings.Join(known, ", "), advice)
}

// Refound writes what a member's disks hold as the beginning of a new cluster, of which that member is the only voter, to the disks of to. The member keeps its id. Of ports and to, the
// disks and the logger are used. The member's own disks stay as they are. The observer, if any, is told of the entries that count as committed from now on.
func Refound(config node.Config, ports node.Ports, opts Refounding, to node.Ports) (remains Remains, err error) {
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
	// Ids of members that are added follow from the incarnation, among other things: see changes.newID.
	if err := remains.writeNewCluster(config, r.replay, max(remains.Term, r.recovered.HardState.GetTerm()), r.recovered.Incarnation+1, opts, to); err != nil {
		return remains, err
	}
	if ports.Observer != nil {
		for _, e := range r.recovered.Entries {
			ports.Observer.Committed(node.LogEntry{Index: e.GetIndex(), Term: e.GetTerm(), Data: e.GetData()})
		}
	}
	return remains, nil
}

// writeNewCluster writes a state as the beginning of a new cluster. term is the highest that the member has heard of, incarnation the one in which it goes on.
func (r *Remains) writeNewCluster(config node.Config, state *replay, term, incarnation uint64, opts Refounding, to node.Ports) error {
	members, confState, err := r.newMembership(uint64(config.ID), opts)
	if err != nil {
		return err
	}
	machine := state.machine
	for i := range members[1:] { // they start again with empty disks
		members[1+i].Vacant = machine.Format() >= format.Admission
	}
	machine.Refound(members, node.EncodeConfState(confState))
	machine.SkipRevisions(opts.RevisionBump) // first: nobody misses the history that it compacts
	if r.Dropped, err = state.checkOrDropLost(opts.DropLost); err != nil {
		return err
	}
	r.Revision = machine.Revision() - opts.RevisionBump
	config.ClusterID = opts.Cluster
	config.Life = opts.Cluster + term // tools draw no other random number than the cluster id
	if err := state.writeTo(config, to, term+termGap, incarnation); err != nil {
		return err
	}
	return beginHistory(&config, to, machine.Format())
}

// newMembership are the members of the new cluster.
func (r *Remains) newMembership(self uint64, opts Refounding) (members []statemachine.MemberInfo, cs *raftpb.ConfState, err error) {
	voter, err := r.FindMember(fmt.Sprintf("%x", self))
	if len(opts.PeerURLs) > 0 {
		voter.PeerURLs = opts.PeerURLs
	} else if err != nil {
		return nil, nil, fmt.Errorf("%w: it was removed from the old cluster, so its address is "+
			"unknown: specify its peer URLs", ErrNotAlone)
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
		case slices.ContainsFunc(members, func(m statemachine.MemberInfo) bool { return m.ID == learner.ID }):
			continue // this one, or named twice
		}
		members = append(members, statemachine.MemberInfo{ID: learner.ID, PeerURLs: learner.PeerURLs, Learner: true})
		cs.Learners = append(cs.Learners, learner.ID)
	}
	return members, cs, nil
}
