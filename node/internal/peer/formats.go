package peer

import (
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

var (
	markRaiseFailed = mark.Rare("a leader's raise of the format version comes to nothing, or " +
		"nobody knows")
	markRaiseHeld = mark.Rare("the format version is not looked at, since a downgrade is " +
		"enabled")
	markRaiseReplaced = mark.Rare("a raise of the format version is written over by another " +
		"leader's entries")
	markRaiseInSnapshot = mark.Rare("a member learns of a newer format version from a snapshot")
	markLeavingLeftOut  = mark.Staged("a member that is away does not hold the format version " +
		"up, as it is to be removed")
)

// Formats is the task that upgrades the cluster's format version (see package format). It also
// ensures that no member is sent data that it cannot read.
//
// Members announce the versions that they read in their handshakes. The leader proposes an upgrade
// as soon as every member of the configuration is active and reads a newer version. A member that
// is down blocks the upgrade, because it may return with any build. The proposal is term-scoped,
// like the leader's knowledge of its followers.
//
// Once the upgrade is in a member's log, the network disconnects that member from peers that cannot
// read it (see port.Network.SetFormats). A member that is rolled back between its handshake and the
// upgrade is therefore in effect down until it runs a newer build. It learns that from a handshake,
// and halts.
//
// A new or restored cluster has no older build to roll back to. Its leader upgrades the version
// before any member serves, and does not wait for members that are down: see bootstrapping.
//
// There is no upgrade while the operator has enabled a downgrade, as an upgrade cannot be undone.
type Formats struct {
	core.NopTask
	env   *core.Env
	ports *Ports
	// leaving is a member whose removal waits for the format version, or 0.
	leaving port.MemberID
	// raise is core.Proposer.ProposeFormat.
	raise func(to format.Version, done func(core.Applied, error))

	// greeted has the last handshake of each peer in this run.
	greeted map[port.MemberID]port.Formats // looked up, never ranged over
	// asked is the version that this leader is proposing in its term, or 0.
	asked format.Version
	// logged is the newest version of an unapplied entry, or of a received snapshot that is not
	// installed yet. It is 0 if none was newer than the cluster's version.
	logged format.Version
	// loggedAt is the index at which that version first appears.
	loggedAt uint64
	// replayed is the log's newest version at startup. An upgrade up to it is WAL replay, and is
	// not reported again. The commit index cannot decide that, because it is persisted lazily.
	replayed format.Version
	// members is the number of members at the last tick.
	members int
	// heldUntil delays the next upgrade after a failed proposal, and after a removal. A removal may
	// be part of a repair, which is about to add a member of the same build.
	heldUntil port.Instant
	// told is the argument of the last call of Network.SetFormats.
	told port.Formats
}

// NewFormats returns the task that upgrades the cluster's format version.
func NewFormats(c *core.Env, ports *Ports, p core.Proposer) *Formats {
	return &Formats{env: c, ports: ports, raise: p.ProposeFormat}
}

// Recover inspects the entries that were read from the WAL at startup, and announces the formats to
// the network.
func (v *Formats) Recover(entries []*raftpb.Entry) {
	v.Announce()
	v.NoteEntries(entries)
	v.replayed = v.logged
}

// ExpectRemoval keeps a member that is about to be removed from holding up an upgrade.
func (v *Formats) ExpectRemoval(id port.MemberID) { v.leaving = id }

// NewestOf returns the newest format version that a peer has announced.
func (v *Formats) NewestOf(id port.MemberID) format.Version {
	return v.greeted[id].Reads.Known().Newest
}

// BeginTerm implements core.Task. It forgets an upgrade that was proposed in the previous term. If
// that upgrade has entered the log, NoteEntries has recorded it.
func (v *Formats) BeginTerm(uint64) {
	v.asked = 0
	v.Announce()
}

// Tick implements core.Task. It watches for removed members, and calls MaybeUpgrade.
func (v *Formats) Tick(now port.Instant) {
	if v.env.Machine().Format() < v.env.Config().KnownFormat {
		was := v.members
		v.members = len(v.env.Machine().Members())
		if v.members < was {
			v.heldUntil = now.Add(v.env.Config().RequestTimeout)
		}
	}
	v.MaybeUpgrade(now)
}

// MaybeUpgrade makes the leader propose the newest version that all members read. It reports
// whether an upgrade is outstanding.
func (v *Formats) MaybeUpgrade(now port.Instant) bool {
	if !v.env.IsLeader() || v.env.Stopping() || v.env.Err() != nil || !v.env.AppliedOwnTerm() {
		return false
	}
	if v.env.Machine().Downgrade().Enabled && v.env.Machine().ClusterVersion() != "" {
		markRaiseHeld.Hit()
		return false
	}
	if v.env.Machine().Format() >= v.env.Config().KnownFormat {
		return false // the common case
	}
	to := v.readByAll()
	if to <= v.env.Machine().Format() {
		return false
	}
	if now < v.heldUntil || v.asked != 0 {
		return true
	}
	v.asked = to
	v.Announce() // before the proposal is sent
	v.env.Log(port.Info, "all members support a newer format version: raising the cluster's "+
		"format version", "from", int(v.env.Machine().Format()), "to", int(to))
	v.raise(to, func(_ core.Applied, err error) {
		if err != nil {
			markRaiseFailed.Hit()
			// Wait for a tick, instead of retrying in every turn.
			v.heldUntil = max(v.heldUntil, v.env.Now().Add(v.env.Config().TickInterval))
		}
		// Another upgrade may become possible in this term. If this one has entered the log,
		// NoteEntries has recorded it.
		v.asked = 0
		v.Announce()
	})
	return true
}

// PeerSupports reports whether both this build and a peer's read a version, and so understand the
// messages that came with it. A peer counts as current until its handshake says otherwise.
func (v *Formats) PeerSupports(peer port.MemberID, version format.Version) bool {
	said, greeted := v.greeted[peer]
	return v.env.Config().KnownFormat >= version && (!greeted || said.Reads.Reads(version))
}

// NoteEntries records the format versions of entries that are appended to the log.
func (v *Formats) NoteEntries(entries []*raftpb.Entry) {
	if len(entries) == 0 {
		return
	}
	if v.logged != 0 && entries[0].GetIndex() <= v.loggedAt {
		// The entry with the upgrade is overwritten.
		markRaiseReplaced.Hit()
		v.logged = 0
		v.loggedAt = 0
		v.replayed = 0
	}
	for _, e := range entries {
		if e.GetType() != raftpb.EntryNormal {
			continue // the upgrade is a normal entry, and precedes all others of its version
		}
		if n := statemachine.Needs(e.GetData()); n > max(v.env.Machine().Format(), v.logged) {
			v.logged = n
			v.loggedAt = e.GetIndex()
		}
	}
	v.Announce()
}

// NoteSnapshot records the format version of a snapshot that replaces the whole log.
func (v *Formats) NoteSnapshot(version format.Version, index uint64) {
	v.logged = 0
	v.loggedAt = 0
	if version > v.env.Machine().Format() {
		markRaiseInSnapshot.Hit()
		v.logged = version
		v.loggedAt = index
	}
	v.Announce()
}

// Announce tells the network which versions this member reads, and which one its peers must read.
func (v *Formats) Announce() {
	f := port.Formats{
		Reads: format.Range{Oldest: format.Oldest, Newest: v.env.Config().KnownFormat},
		Needs: max(v.env.Machine().Format(), v.logged, v.asked),
	}
	if f != v.told {
		v.told = f
		v.ports.Network.SetFormats(f)
	}
}

// Upgraded must be called when an upgrade has been applied.
func (v *Formats) Upgraded() {
	if to := v.env.Machine().Format(); to > v.replayed {
		v.env.Log(port.Info, "the cluster's format version was raised; builds of detcd that do "+
			"not support it can no longer join", "to", int(to))
	}
	v.Announce()
}

// Handshake records the format versions of a peer, and halts the member if it is too old for them.
func (v *Formats) Handshake(from port.MemberID, f port.Formats) {
	if v.greeted == nil {
		v.greeted = make(map[port.MemberID]port.Formats)
	}
	v.greeted[from] = f
	if f.Needs > v.env.Config().KnownFormat {
		what := fmt.Sprintf("the data from member %x", uint64(from))
		v.env.Halt(core.OutdatedError(v.env.Config(), what, f.Needs))
	}
}

// FormatObstacle returns an error that explains why the cluster's format version stays too old for
// backups, or nil if it is about to be upgraded.
func (v *Formats) FormatObstacle() error {
	var reasons []string
	for _, m := range v.env.Machine().Members() {
		id := port.MemberID(m.ID)
		said, greeted := v.greeted[id]
		switch {
		case id == v.env.ID():
		case greeted && said.Reads.Known().Newest < format.Backups:
			reasons = append(reasons, fmt.Sprintf("upgrade member %x", m.ID))
		case v.ports.Network.ConnectedFor(id) == 0 && !v.bootstrapping(m.ID):
			reasons = append(reasons, fmt.Sprintf("start or remove member %x", m.ID))
		}
	}
	if v.env.Machine().Downgrade().Enabled {
		reasons = slices.Insert(reasons, 0, "run `detcdctl downgrade cancel`")
	}
	if len(reasons) == 0 {
		return nil
	}
	return fmt.Errorf("they need format version %d, and the cluster is held at %d: %s",
		format.Backups, v.env.Machine().Format(), strings.Join(reasons, ", and "))
}

// readByAll returns the newest version that all members of the configuration read. It returns 0 if
// the upgrade must wait for a member that has not been active recently.
func (v *Formats) readByAll() format.Version {
	to := v.env.Config().KnownFormat
	v.env.Raft().WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == v.env.ID() {
			return
		}
		said, greeted := v.greeted[port.MemberID(id)]
		holdsBack := !v.bootstrapping(id) || greeted && !said.Reads.Reads(format.Envelopes)
		if port.MemberID(id) == v.leaving && !pr.RecentActive && holdsBack {
			// The member will not return. Upgrade only to the version that its removal needs.
			to = min(to, format.Envelopes)
			markLeavingLeftOut.Hit()
			return
		}
		if (!greeted || !pr.RecentActive) && !v.bootstrapping(id) {
			to = 0
			return
		}
		if greeted {
			to = min(to, said.Reads.Known().Newest)
		}
	})
	return to
}

// bootstrapping reports whether a member has never served in this cluster, so that the first
// upgrade need not wait for it. No member serves before the cluster version is set. Builds before
// format 13 set it without an upgrade, and stay in the oldest format while a member has never
// started.
func (v *Formats) bootstrapping(member uint64) bool {
	return v.env.Machine().ClusterVersion() == "" ||
		v.env.Machine().Format() == format.Oldest && !v.env.Machine().HasProposed(member)
}
