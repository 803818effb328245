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

// Formats is the duty to have the cluster's format version raised (see package format), and to see to it that no member is sent what it can't read.
//
// Members say in their greetings which versions they read. A leader proposes to raise the version as soon as every member of the configuration has said
// that it reads the next one, and is there. One that is away holds the raise up: nobody knows with which build it comes back. The proposal is bound to the
// leader's term, as is what the leader has heard.
//
// From the moment at which the raise is in a member's log, that member has no dealings with one that can't read it: the network keeps them apart (see
// port.Network.SetFormats). So a member that steps back to an older build between its greeting and the raise is as one that is down, until it is
// started with a newer build again. It is told so, and ends.
//
// A new or restored cluster has no older build to roll back to. Its leader raises the version before
// any member serves, and does not wait for members that are down: see bootstrapping.
//
// While the operator has a downgrade enabled, nothing is raised: a raise can't be taken back.
type Formats struct {
	core.NopTask
	env   *core.Env
	ports *Ports
	// leaving is a member whose removal waits for the format version, or 0.
	leaving port.MemberID
	raise   func(to format.Version, done func(core.Applied, error))

	// greeted is what each member said last, in this run of this member. Looked up, never ranged over.
	greeted map[port.MemberID]port.Formats
	// asked is the version that this leader is asking for in its term; 0: none.
	asked format.Version
	// logged is the newest version that an entry of the log has which is not applied, or a received snapshot that is not installed yet, and loggedAt the
	// index of the first of that version; 0: none is newer than the cluster's.
	logged   format.Version
	loggedAt uint64
	// replayed is what logged was at startup. A raise up to it is WAL replay, and is not reported
	// again. The commit index cannot decide that, because it is persisted lazily.
	replayed format.Version
	// members is how many there were at the last tick. For a while after a removal nothing is raised:
	// a repair is about to add a member of the same build.
	members   int
	heldUntil port.Instant
	// told is what the network was told last.
	told port.Formats
}

// NewFormats returns the task that upgrades the cluster's format version.
func NewFormats(c *core.Env, ports *Ports, p core.Proposer) *Formats {
	return &Formats{env: c, ports: ports, raise: p.ProposeFormat}
}

// Recover looks at the entries that a start has read, and announces the formats to the network.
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

// BeginTerm forgets what was asked for as leader of another term. If that has come into the log, it is known from there.
func (v *Formats) BeginTerm(uint64) {
	v.asked = 0
	v.Announce()
}

var markRaiseFailed = mark.Rare("a leader's raise of the format version comes to nothing, or nobody knows")

var markRaiseHeld = mark.Rare("the format version is not looked at, since a downgrade is enabled")

// Tick has the leader ask for a newer version, if all can read it.
func (v *Formats) Tick(now port.Instant) {
	if v.env.Machine().Format() < v.env.Config().KnownFormat {
		was := v.members
		if v.members = len(v.env.Machine().Members()); v.members < was {
			v.heldUntil = now.Add(v.env.Config().RequestTimeout)
		}
	}
	v.MaybeUpgrade(now)
}

// MaybeUpgrade has the leader propose the newest version that all members read. It reports whether a
// raise is outstanding.
func (v *Formats) MaybeUpgrade(now port.Instant) bool {
	if !v.env.IsLeader() || v.env.Stopping() || v.env.Err() != nil || !v.env.AppliedOwnTerm() {
		return false
	}
	if v.env.Machine().Downgrade().Enabled && v.env.Machine().ClusterVersion() != "" {
		markRaiseHeld.Hit()
		return false
	}
	if v.env.Machine().Format() >= v.env.Config().KnownFormat {
		return false // as nearly always
	}
	to := v.readByAll()
	if to <= v.env.Machine().Format() {
		return false
	}
	if now < v.heldUntil || v.asked != 0 {
		return true
	}
	v.asked = to
	v.Announce() // before the proposal leaves
	v.env.Log(port.Info, "all members support a newer format version: raising the cluster's format "+
		"version", "from", int(v.env.Machine().Format()), "to", int(to))
	v.raise(to, func(_ core.Applied, err error) {
		if err != nil {
			markRaiseFailed.Hit()
			v.heldUntil = max(v.heldUntil, v.env.Now().Add(v.env.Config().TickInterval)) // no retry in each turn
		}
		v.asked = 0  // all may come to read a still newer one while this leader leads
		v.Announce() // if it is in the log, that is known from there
	})
	return true
}

// bootstrapping reports that a member has never served in this cluster, so that the first raise
// need not wait for it. No member serves before the cluster version is set. Builds before format 13
// set it without a raise, and stay in the oldest format while a member has never started.
func (v *Formats) bootstrapping(member uint64) bool {
	return v.env.Machine().ClusterVersion() == "" ||
		v.env.Machine().Format() == format.Oldest && !v.env.Machine().HasProposed(member)
}

var markLeavingLeftOut = mark.Staged("a member that is away does not hold the format version up, as it is to be removed")

// readByAll is the newest version that all members of the configuration read; 0 where one of them was not heard of lately.
func (v *Formats) readByAll() format.Version {
	to := v.env.Config().KnownFormat
	v.env.Raft().WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if port.MemberID(id) == v.env.ID() {
			return
		}
		said, greeted := v.greeted[port.MemberID(id)]
		holdsBack := !v.bootstrapping(id) || greeted && !said.Reads.Reads(format.Envelopes)
		if port.MemberID(id) == v.leaving && !pr.RecentActive && holdsBack {
			to = min(to, format.Envelopes) // which its removal waits for
			markLeavingLeftOut.Hit()
			return // it is not to come back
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

// PeerSupports reports whether both this build and a peer's read a version, and so understand the
// messages that came with it. A peer counts as current until its handshake says otherwise.
func (v *Formats) PeerSupports(peer port.MemberID, version format.Version) bool {
	said, greeted := v.greeted[peer]
	return v.env.Config().KnownFormat >= version && (!greeted || said.Reads.Reads(version))
}

var markRaiseReplaced = mark.Rare("a raise of the format version is written over by another leader's entries")

// NoteEntries looks at entries that come into the log.
func (v *Formats) NoteEntries(entries []*raftpb.Entry) {
	if len(entries) == 0 {
		return
	}
	if v.logged != 0 && entries[0].GetIndex() <= v.loggedAt {
		markRaiseReplaced.Hit()
		v.logged, v.loggedAt = 0, 0 // written over
		v.replayed = 0
	}
	for _, e := range entries {
		if e.GetType() != raftpb.EntryNormal {
			continue // a raise comes before anything else of its version
		}
		if n := statemachine.Needs(e.GetData()); n > max(v.env.Machine().Format(), v.logged) {
			v.logged, v.loggedAt = n, e.GetIndex()
		}
	}
	v.Announce()
}

var markRaiseInSnapshot = mark.Rare("a member learns of a newer format version from a snapshot")

// NoteSnapshot looks at a snapshot that takes the place of the whole log.
func (v *Formats) NoteSnapshot(version format.Version, index uint64) {
	v.logged, v.loggedAt = 0, 0
	if version > v.env.Machine().Format() {
		markRaiseInSnapshot.Hit()
		v.logged, v.loggedAt = version, index
	}
	v.Announce()
}

// Announce tells the network what this member reads, and what it may send.
func (v *Formats) Announce() {
	f := port.Formats{Reads: format.Range{Oldest: format.Oldest, Newest: v.env.Config().KnownFormat}, Needs: max(v.env.Machine().Format(), v.logged, v.asked)}
	if f != v.told {
		v.told = f
		v.ports.Network.SetFormats(f)
	}
}

// Upgraded notes that the cluster's version has grown.
func (v *Formats) Upgraded() {
	if to := v.env.Machine().Format(); to > v.replayed {
		v.env.Log(port.Info, "the cluster's format version was raised; builds of detcd that do not "+
			"support it can no longer join", "to", int(to))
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
		v.env.Halt(core.OutdatedError(v.env.Config(), fmt.Sprintf("the data from member %x",
			uint64(from)), f.Needs))
	}
}

// FormatObstacle returns what keeps the cluster's format version too old for backups, or nil if
// it is about to be raised.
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
