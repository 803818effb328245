package peer

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

var (
	markUpgradeFailed    = mark.Rare("a leader's format upgrade fails, or its outcome is unknown")
	markDowngradeEnabled = mark.Rare(
		"no format upgrade is considered because a downgrade is enabled")
	markUpgradeOverwritten = mark.Staged(
		"a format upgrade is overwritten by another leader's entries")
	markUpgradeInSnapshot = mark.Rare("a member learns of a newer format version from a snapshot")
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
// before any member serves, and does not wait for members that are down.
//
// There is no upgrade while the operator has enabled a downgrade, as an upgrade cannot be undone.
//
// All this applies from format.Floor on. Package request raises an older version.
type Formats struct {
	core.NopTask
	env   *core.Env
	ports *Ports
	// propose is core.Proposer.ProposeFormat.
	propose func(to format.Version, done func(core.Applied, error))

	// origin returns the value of port.Formats.Origin.
	origin func() uint32

	// handshakes has the last handshake of each peer in this run.
	handshakes map[port.MemberID]port.Formats // looked up, never ranged over
	// proposed is the version that this leader is proposing in its term, or 0.
	proposed format.Version
	// upgrades are those in the log, or in a received snapshot, that were newer than the cluster's
	// version when they arrived. They are in ascending order.
	upgrades []upgrade
	// replayed is the log's newest version at startup. An upgrade up to it is WAL replay, and is
	// not reported again. The commit index cannot decide that, because it is persisted lazily.
	replayed format.Version
	// memberCount is the number of members at the last tick.
	memberCount int
	// delayUntil delays the next upgrade after a failed proposal, and after a removal: the operator
	// may be about to add a member of the same build in its place.
	delayUntil port.Instant
	// announced is the argument of the last call of Network.SetFormats.
	announced port.Formats
}

// upgrade is a format version, and the index at which it first appears in the log.
type upgrade struct {
	version format.Version
	index   uint64
}

// NewFormats returns the task that upgrades the cluster's format version.
func NewFormats(env *core.Env, ports *Ports, p core.Proposer, origin func() uint32) *Formats {
	return &Formats{env: env, ports: ports, propose: p.ProposeFormat, origin: origin}
}

// Recover inspects the entries that were read from the WAL at startup, and announces the formats to
// the network.
func (f *Formats) Recover(entries []*raftpb.Entry) {
	f.Announce()
	f.NoteEntries(entries)
	f.replayed = f.newestInLog()
}

// BeginTerm implements core.Task. It forgets an upgrade that was proposed in the previous term. If
// that upgrade has entered the log, NoteEntries has recorded it.
func (f *Formats) BeginTerm(uint64) {
	f.proposed = 0
	f.Announce()
}

// Tick implements core.Task. It watches for removed members, and calls MaybeUpgrade.
func (f *Formats) Tick(now port.Instant) {
	if f.env.Machine().Format() < f.env.Config().KnownFormat {
		before := f.memberCount
		f.memberCount = len(f.env.Machine().Members())
		if f.memberCount < before {
			f.delayUntil = now.Add(f.env.Config().RequestTimeout)
		}
	}
	f.MaybeUpgrade(now)
}

// MaybeUpgrade makes the leader propose the newest version that all members read. It reports
// whether an upgrade is outstanding.
func (f *Formats) MaybeUpgrade(now port.Instant) bool {
	if !f.env.IsLeader() || f.env.Stopping() || f.env.Err() != nil || !f.env.AppliedOwnTerm() {
		return false
	}
	if f.env.Machine().Format() < f.env.Config().FloorFormat() {
		return true
	}
	if f.env.Machine().Downgrade().Enabled && f.env.Machine().ClusterVersion() != "" {
		markDowngradeEnabled.Hit()
		return false
	}
	if f.env.Machine().Format() >= f.env.Config().KnownFormat {
		return false // the common case
	}
	to := f.commonVersion()
	if to <= f.env.Machine().Format() {
		return false
	}
	if now < f.delayUntil || f.proposed != 0 {
		return true
	}
	f.proposed = to
	f.Announce() // before the proposal is sent
	f.env.Log(port.Info, "all members support a newer format version: raising the cluster's "+
		"format version", "from", int(f.env.Machine().Format()), "to", int(to))
	f.propose(to, func(_ core.Applied, err error) {
		if err != nil {
			markUpgradeFailed.Hit()
			// Wait for a tick, instead of retrying in every turn.
			f.delayUntil = max(f.delayUntil, f.env.Now().Add(f.env.Config().TickInterval))
		}
		// Another upgrade may become possible in this term. If this one has entered the log,
		// NoteEntries has recorded it.
		f.proposed = 0
		f.Announce()
	})
	return true
}

// NoteEntries records the format versions of entries that are appended to the log.
func (f *Formats) NoteEntries(entries []*raftpb.Entry) {
	if len(entries) == 0 {
		return
	}
	overwritten := func(u upgrade) bool { return u.index >= entries[0].GetIndex() }
	if i := slices.IndexFunc(f.upgrades, overwritten); i >= 0 {
		markUpgradeOverwritten.Hit()
		f.upgrades = f.upgrades[:i]
		f.replayed = min(f.replayed, f.newestInLog())
	}
	for _, e := range entries {
		if e.GetType() != raftpb.EntryNormal {
			continue // the upgrade is a normal entry, and precedes all others of its version
		}
		if n := logentry.Needs(e.GetData()); n > max(f.env.Machine().Format(), f.newestInLog()) {
			f.upgrades = append(f.upgrades, upgrade{version: n, index: e.GetIndex()})
		}
	}
	f.Announce()
}

// NoteSnapshot records the format version of a snapshot that replaces the whole log.
func (f *Formats) NoteSnapshot(version format.Version, index uint64) {
	f.upgrades = nil
	if version > f.env.Machine().Format() {
		markUpgradeInSnapshot.Hit()
		f.upgrades = []upgrade{{version: version, index: index}}
	}
	f.Announce()
}

// newestInLog returns the newest version in f.upgrades, or 0.
func (f *Formats) newestInLog() format.Version {
	if len(f.upgrades) == 0 {
		return 0
	}
	return f.upgrades[len(f.upgrades)-1].version
}

// Announce tells the network which versions this member reads, and which one its peers must read.
func (f *Formats) Announce() {
	formats := port.Formats{
		Reads:  format.Range{Oldest: format.Oldest, Newest: f.env.Config().KnownFormat},
		Needs:  max(f.env.Machine().Format(), f.newestInLog(), f.proposed),
		Origin: f.origin(),
	}
	if formats != f.announced {
		f.announced = formats
		f.ports.Network.SetFormats(formats)
	}
}

// Upgraded must be called when an upgrade has been applied.
func (f *Formats) Upgraded() {
	if to := f.env.Machine().Format(); to > f.replayed {
		f.env.Log(port.Info, "the cluster's format version was raised; builds of detcd that do "+
			"not support it can no longer join", "to", int(to))
	}
	f.Announce()
}

// Handshake records the format versions of a peer, and halts the member if it is too old for them.
func (f *Formats) Handshake(from port.MemberID, formats port.Formats) {
	if f.handshakes == nil {
		f.handshakes = make(map[port.MemberID]port.Formats)
	}
	f.handshakes[from] = formats
	if formats.Needs > f.env.Config().KnownFormat {
		subject := fmt.Sprintf("the data from member %x", uint64(from))
		f.env.Halt(core.OutdatedError(f.env.Config(), subject, formats.Needs))
	}
}

// Reads reports whether a peer reads a format version. known is false if neither its handshake nor
// the cluster's version tells.
func (f *Formats) Reads(id port.MemberID, v format.Version) (reads, known bool) {
	if handshake, ok := f.handshakes[id]; ok {
		return handshake.Reads.Newest >= v, true
	}
	reads = f.env.Machine().Format() >= v
	return reads, reads
}

// SharesOrigin reports whether a peer has shaken hands with this process, and has data from the same
// bootstrap or restore.
func (f *Formats) SharesOrigin(id port.MemberID) bool {
	handshake, known := f.handshakes[id]
	return known && handshake.Origin == f.origin()
}

// commonVersion returns the newest version that all members of the configuration read. It returns 0
// if the upgrade must wait for a member that has not been active recently.
func (f *Formats) commonVersion() format.Version {
	to := f.env.Config().KnownFormat
	serves := f.env.Machine().ClusterVersion() != "" // no member serves before that is set
	f.env.Raft().WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == f.env.ID() {
			return
		}
		handshake, known := f.handshakes[port.MemberID(id)]
		if (!known || !pr.RecentActive) && serves {
			to = 0
			return
		}
		if known {
			to = min(to, handshake.Reads.Newest)
		}
	})
	return to
}
