package membership

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/node/wire/links"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// ErrBootstrapped halts a member whose data directory is empty although a peer knows the member.
// Its data is lost or misplaced. It has forgotten its votes and acknowledgements, so it must not
// participate as if it were new.
var ErrBootstrapped = errors.New("has already been bootstrapped")

// Bootstrap drives an uninitialized member: one whose disk is empty, or has only a restored backup.
// The member cannot know whether it is new or has lost its data. So it ignores Raft, and probes its
// peers at each tick until identity.Decide lets it initialize its log, or refuses it.
type Bootstrap struct {
	env     *core.Env
	ports   *Ports
	log     *raftlog.Log
	history *History
	// initialized is called once the log is initialized, with its incarnation and new entries.
	initialized func(incarnation uint64, entries []*raftpb.Entry)

	// record is the lineage on disk. Only durable state is sent to peers.
	record identity.Record
	base   identity.Base
	// writing is set while the lineage is written, and permanently once the decision is made.
	writing bool
	// pledged is set once a pledge, a vote for a bootstrap proposal, is being written.
	pledged bool

	// responses holds each peer's latest response to a probe of this run.
	responses map[port.MemberID]timedProbeResp
	// contactedBy has the peers that have contacted this member.
	contactedBy []port.MemberID
	// quorumSince is when a restored quorum began to allow a bootstrap without the rest, or zero.
	quorumSince port.Instant
	// clusterExists is set once a peer has reported that there is a cluster to join.
	clusterExists bool
	probed        bool // the first probes are sent
	ticks         int
}

// timedProbeResp is a probe response and the time of its arrival.
type timedProbeResp struct {
	ProbeResp
	receivedAt port.Instant
}

// BaseOf reports whether a recovered log is uninitialized, and which data it has.
func BaseOf(r *wal.Recovered) (base identity.Base, uninitialized bool) {
	term := r.HardState.GetTerm()
	restored := r.Snapshot != nil && r.Snapshot.Term == core.RestoredEntryTerm &&
		len(r.Entries) == 0 && term != 0 && term == core.EraStart(term) && r.HardState.GetVote() == 0
	if restored {
		return identity.Base(term), true
	}
	return 0, r.Empty
}

// NewBootstrap returns the driver of an uninitialized member, whose disk has this record and base.
func NewBootstrap(
	env *core.Env, ports *Ports, log *raftlog.Log, history *History, record identity.Record,
	base identity.Base, initialized func(incarnation uint64, entries []*raftpb.Entry),
) *Bootstrap {
	b := &Bootstrap{
		env:         env,
		ports:       ports,
		log:         log,
		history:     history,
		record:      record,
		base:        base,
		initialized: initialized,
		responses:   make(map[port.MemberID]timedProbeResp),
	}
	if n := len(b.peers()); n > 0 {
		msg := b.describeDataDir() + ": asking peers whether the cluster is already bootstrapped"
		b.env.Log(port.Info, msg, "members", len(b.peers())+min(1, len(b.initial())))
	}
	return b
}

func (b *Bootstrap) describeDataDir() string {
	if b.base != 0 {
		return "the data directory was restored"
	}
	return "the data directory is empty"
}

// initial returns the initial members, or nil if this member was added to an existing cluster.
func (b *Bootstrap) initial() (ids []port.MemberID) {
	if b.base != 0 {
		for _, m := range b.env.Machine().Members() {
			ids = append(ids, port.MemberID(m.ID))
		}
		return ids
	}
	for _, p := range b.env.Config().Bootstrap {
		ids = append(ids, p.ID)
	}
	return ids
}

// peers returns the configured peers, and all others that have made contact: one of those may be
// the leader by now, or the only one that knows of the cluster.
func (b *Bootstrap) peers() []port.MemberID {
	ids := append(b.initial(), b.contactedBy...)
	for _, p := range b.env.Config().Joins {
		ids = append(ids, p.ID)
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id port.MemberID) bool {
		return id == b.env.ID()
	})
}

// hasDiskID reports whether the member may talk to its peers.
func (b *Bootstrap) hasDiskID() bool { return b.record.Disk != 0 }

// isSoleInitialMember reports whether the member is the only initial one, and has no data.
func (b *Bootstrap) isSoleInitialMember() bool {
	return b.base == 0 && len(b.env.Config().Bootstrap) == 1
}

// elapsed counts ticks rather than time, as a paused process accepts no connections.
func (b *Bootstrap) elapsed() time.Duration {
	return time.Duration(b.ticks) * b.env.Config().TickInterval
}

// Restored reports whether the disk has a restored backup.
func (b *Bootstrap) Restored() bool { return b.base != 0 }

// EndTurn ends a turn of an uninitialized member, in place of the usual steps.
func (b *Bootstrap) EndTurn() {
	if !b.writing && !b.env.Stopping() {
		b.advance()
	}
	b.log.Flush()
}

func (b *Bootstrap) advance() {
	switch {
	case b.isSoleInitialMember() && b.elapsed() < b.env.Config().BootstrapDelay:
		return // see Handshake
	case len(b.initial()) == 1: // no peer to probe
		b.record.Disk = NewDiskID(b.env.Config())
		b.initAsFounder(identity.SingleMemberGenesis(b.env.ID(), b.record.Disk, b.base))
		return
	case b.record.Disk == 0:
		b.save(identity.Record{Disk: NewDiskID(b.env.Config())})
		return
	}
	if !b.probed {
		b.probed = true
		b.probeAll()
	}
	b.decide()
}

// NewDiskID derives a disk id from Config.RunID, which is random.
func NewDiskID(c *core.Config) identity.DiskID { return identity.DiskID(max(1, c.RunID)) }

var (
	markPledgeReplaced = mark.Rare(
		"an uninitialized member votes for a higher bootstrap proposal")
	markPartialBootstrap = mark.Rare(
		"a cluster is bootstrapped without some of its initial members")
)

func (b *Bootstrap) candidate() identity.Candidate {
	return identity.Candidate{
		Member:  b.env.ID(),
		Disk:    b.record.Disk,
		Base:    b.base,
		Pledge:  b.record.Genesis,
		Initial: b.initial(),
	}
}

func (b *Bootstrap) decide() {
	var answers []identity.ProbeResult
	for _, id := range slices.Sorted(maps.Keys(b.responses)) {
		resp := b.responses[id]
		answer := resp.answer(id)
		answer.Recent = b.env.Now().Sub(resp.receivedAt) < b.env.ElectionTimeout()
		answers = append(answers, answer)
	}
	d := identity.Decide(b.candidate(), answers, true)
	if d.Action == identity.Wait && b.base != 0 {
		// Wait for the rest, as a member that misses the bootstrap does not count until it starts.
		partial := identity.Decide(b.candidate(), answers, false)
		waited := b.waitedForRest(partial.Action == identity.Pledge)
		if waited {
			d = partial
		}
	}
	switch d.Action {
	case identity.AwaitAdmission:
		b.recordExistingCluster(d.By)
	case identity.Pledge:
		markPledgeReplaced.HitIf(!b.record.Genesis.IsZero())
		b.quorumSince = 0
		b.pledged = true
		b.save(identity.Record{Disk: b.record.Disk, Genesis: d.Genesis})
	case identity.Found:
		b.initAsFounder(d.Genesis)
	case identity.Join:
		b.env.Log(port.Info, "the cluster is already bootstrapped, and has admitted this member: "+
			"joining it", "told-by", d.By)
		hs := b.hardState(0)
		if b.base != 0 {
			// A leader has admitted this member, so that term has begun. With the restored term it
			// would restart as a candidate, which its peers refuse once it has proposed.
			*hs.Term++
		}
		b.initLog(d.Genesis, hs, nil, 0)
	case identity.Refuse:
		b.halt(d.By)
	case identity.UseLegacy:
		if b.base != 0 { // it starts at once, in its era; an empty member waits for its admission
			b.initLog(identity.Genesis{}, b.hardState(0), nil, 0)
		}
	}
}

// waitedForRest reports whether a quorum has allowed a bootstrap for an election timeout.
func (b *Bootstrap) waitedForRest(allowed bool) bool {
	if !allowed {
		b.quorumSince = 0
		return false
	}
	if b.quorumSince == 0 {
		b.quorumSince = b.env.Now()
	}
	return b.env.Now().Sub(b.quorumSince) >= b.env.ElectionTimeout()
}

func (b *Bootstrap) recordExistingCluster(by port.MemberID) {
	if !b.clusterExists && by != 0 {
		b.clusterExists = true
		b.env.Log(port.Info, "the cluster is already bootstrapped: waiting for its leader",
			"told-by", by)
	}
}

// save makes a disk id or a pledge durable, and then probes the peers again.
func (b *Bootstrap) save(r identity.Record) {
	b.writing = true
	b.log.SaveLineage(r, func() {
		b.record = r
		b.writing = false
		b.probed = false
	})
}

// initAsFounder initializes the log as one of the members that bootstrap a history.
func (b *Bootstrap) initAsFounder(g identity.Genesis) {
	initial := b.initial()
	markPartialBootstrap.HitIf(len(g.Founders) < len(initial))
	b.env.Log(port.Info, "no peer knows of an existing cluster: bootstrapping a new one",
		"answers", len(g.Founders), "members", len(initial),
		"history", fmt.Sprintf("%x", uint64(g.History())))
	var entries []*raftpb.Entry
	// A separate term keeps BaseOf from taking a snapshot of these entries for the restored one.
	term := uint64(core.RestoredEntryTerm + 1)
	if b.base == 0 {
		term = core.FirstTerm
		entries = initialEntries(b.env.Config().Bootstrap)
	}
	for _, e := range g.Proposals(initial) {
		entries = append(entries, entryOf(e, format.Admission))
	}
	setPositions(entries, b.log.LastIndex()+1, term)
	b.initLog(g, b.hardState(len(entries)), entries, 0)
}

// hardState returns the first hard state of a log that gets this number of committed entries.
func (b *Bootstrap) hardState(entries int) *raftpb.HardState {
	return &raftpb.HardState{
		Term:   new(max(core.FirstTerm, uint64(b.base))),
		Vote:   new(uint64),
		Commit: new(b.log.LastIndex() + uint64(entries)),
	}
}

// initLog records the history, and then writes the start of the log. Afterwards the member behaves
// like one that has restarted with a short log. A nonzero incarnation replaces the WAL's.
func (b *Bootstrap) initLog(
	g identity.Genesis, hs *raftpb.HardState, entries []*raftpb.Entry, incarnation uint64,
) {
	b.writing = true
	final := identity.Record{Disk: b.record.Disk, Genesis: g, Final: true}
	b.log.SaveLineage(final, func() {
		if b.log.Closing() {
			return
		}
		b.log.Bootstrap(hs, entries, incarnation, func() {
			b.history.Set(final)
			b.initialized(max(incarnation, b.env.Incarnation()), entries)
		})
	})
}

// Tick probes all peers again, and warns if the wait is long.
func (b *Bootstrap) Tick() {
	b.ticks++
	if b.writing || !b.hasDiskID() {
		return
	}
	b.probeAll()
	if warningDue(b.env, b.ticks) {
		msg := b.describeDataDir() +
			", and it is not clear yet whether this member is new: waiting " + b.waitReason()
		b.env.Log(port.Warn, msg, "answers", len(b.responses), "peers", len(b.peers()))
	}
}

// waitReason describes why the member is waiting, for the warning.
func (b *Bootstrap) waitReason() string {
	for _, id := range b.initial() {
		resp, ok := b.responses[id]
		if ok && !resp.Lineage.Initialized && resp.Lineage.Base != b.base {
			return fmt.Sprintf("for a quorum of members that were restored from the same backup, "+
				"as the data of member %x differs from this member's; see "+
				"docs/offline.md#restore-each-member", uint64(id))
		}
	}
	if b.unknownToAll() {
		return "in vain, as no peer that responds lists it. Its cluster was probably restored from " +
			"an earlier backup: add the member again, and restart it " +
			"(see docs/maintenance.md#add-a-member)"
	}
	if b.clusterExists || b.initial() == nil {
		var silent []string
		for _, p := range b.silentPeers() {
			silent = append(silent, describeMember(uint64(p.ID), p.PeerURLs))
		}
		return "for the leader of the existing cluster to admit it. A new voter does not count " +
			"until a leader has admitted it, so the others need a quorum without it. " +
			quorumAdvice(silent)
	}
	if missing := b.missingMembers(); missing != nil {
		var names []string
		for _, p := range missing {
			names = append(names, p.Name+" ("+strings.Join(p.PeerURLs, ",")+")")
		}
		return awaitedText(names)
	}
	return "for more peers to respond; check that they are running and reachable"
}

// Awaited returns a clause that names the initial members without which this empty member cannot
// bootstrap, and the way out. It returns "" if none is missing. It has no addresses, as it is shown
// to clients that cannot be authenticated yet.
func (b *Bootstrap) Awaited() string {
	var names []string
	for _, p := range b.missingMembers() {
		names = append(names, p.Name)
	}
	if names == nil {
		return ""
	}
	return "waiting " + awaitedText(names)
}

func awaitedText(names []string) string {
	return "for " + strings.Join(names, " and ") + ": an empty cluster needs all its initial " +
		"members, as a missing one may have data. Start or reconnect each. To do without one, " +
		"see docs/install.md#if-an-initial-member-is-missing"
}

// missingMembers returns the silent initial members, if this member has no data and knows of no
// cluster.
func (b *Bootstrap) missingMembers() []core.Peer {
	if b.base != 0 || b.clusterExists || b.initial() == nil {
		return nil
	}
	return b.silentPeers()
}

// unknownToAll reports whether most peers have responded, and none of them lists this member.
func (b *Bootstrap) unknownToAll() bool {
	for _, id := range b.peers() {
		resp, responded := b.responses[id]
		a := resp.answer(id)
		if responded && (!a.Initialized || a.Verdict != identity.Unknown) {
			return false
		}
	}
	return 2*len(b.responses) > len(b.peers())
}

// silentPeers returns the configured peers that have not responded recently.
func (b *Bootstrap) silentPeers() (silent []core.Peer) {
	now := b.env.Clock().Now() // Env.Now would fix the next turn's time, if called between turns
	for _, p := range core.InitialPeers(b.env.Config()) {
		resp, responded := b.responses[p.ID]
		if p.ID != b.env.ID() &&
			(!responded || now.Sub(resp.receivedAt) >= b.env.ElectionTimeout()) {
			silent = append(silent, p)
		}
	}
	return silent
}

var markSoleInitialRefused = mark.Rare("the only initial member is wiped, and its cluster contacts it")

// Handshake records a peer that has made contact, which need not be a configured one.
func (b *Bootstrap) Handshake(from port.MemberID) {
	if !slices.Contains(b.contactedBy, from) {
		b.contactedBy = append(b.contactedBy, from)
	}
	if b.isSoleInitialMember() && !b.writing {
		// The peer has the same cluster id, which follows from this member's id alone. So this
		// member has bootstrapped before, and added peers.
		markSoleInitialRefused.Hit()
		b.halt(from)
	}
}

// OtherClusterDialed halts the only initial member if a peer with data expects it in a cluster with
// another id. A recovery draws that id, and either keeps this member's id or derives a new one from
// it. Any other dialer only has an outdated address.
func (b *Bootstrap) OtherClusterDialed(g links.Handshake) {
	hasData := g.Formats.Needs >= format.Floor // an uninitialized member needs format.Oldest
	if !b.isSoleInitialMember() || b.writing || !hasData {
		return
	}
	self := b.env.Config().Bootstrap[0]
	if g.To == self.ID || g.To == core.RecoveredIDFor(self.PeerURLs, g.Cluster) {
		b.haltAs(g.To, g.Cluster, g.From)
	}
}

// HeardFrom probes a peer that has just sent a message, as it is up.
func (b *Bootstrap) HeardFrom(from port.MemberID) {
	if _, ok := b.responses[from]; !ok && !b.writing && b.hasDiskID() {
		b.probe(from)
	}
}

func (b *Bootstrap) probeAll() {
	for _, id := range b.peers() {
		b.probe(id)
	}
}

func (b *Bootstrap) probe(id port.MemberID) {
	p := Probe{RunID: b.env.Config().RunID, Disk: b.record.Disk, Base: b.base}
	b.ports.Network.Send(id, port.Urgent, p.Encode())
}

// ReceiveProbe responds to another uninitialized member.
func (b *Bootstrap) ReceiveProbe(from port.MemberID, payload []byte) error {
	probe, err := DecodeProbe(payload)
	if err != nil || !b.hasDiskID() {
		return err
	}
	b.HeardFrom(from)
	resp := ProbeResp{
		RunID: probe.RunID,
		Term:  b.env.Term(),
		// This keeps 0.4.0 from bootstrapping by the old rules beside a member that may begin a
		// history.
		Bootstrapped: b.base != 0 || b.pledged || !b.record.Genesis.IsZero(),
		Lineage:      Lineage{Disk: b.record.Disk, Base: b.base, Genesis: b.record.Genesis},
	}
	b.ports.Network.Send(from, port.Urgent, resp.Encode())
	return nil
}

var markStaleProbeResp = mark.New(
	"a probe response is ignored because it is late, or meant for an earlier process")

// ReceiveProbeResp handles a peer's response to a probe.
func (b *Bootstrap) ReceiveProbeResp(from port.MemberID, payload []byte) error {
	resp, err := DecodeProbeResp(payload)
	if err != nil {
		return err
	}
	if resp.RunID != b.env.Config().RunID || b.writing {
		markStaleProbeResp.Hit()
		return nil // late, or meant for an earlier run
	}
	b.responses[from] = timedProbeResp{resp, b.env.Now()}
	answer := resp.answer(from)
	if b.candidate().IsForeign(answer) {
		b.history.recordForeign(from)
	}
	if answer.Legacy {
		b.receiveLegacy(from, resp)
	}
	return nil
}

// halt halts this member, whose data is lost. by is the peer that knows it.
func (b *Bootstrap) halt(by port.MemberID) {
	b.haltAs(b.env.ID(), b.env.Config().ClusterID, by)
}

// haltAs is halt with the ids by which that peer knows this member.
func (b *Bootstrap) haltAs(id port.MemberID, cluster uint64, by port.MemberID) {
	self := uint64(id)
	b.env.Halt(fmt.Errorf("member %x %w: its data directory is empty, but member %x knows it as "+
		"an existing member of cluster %x. Put its data directory back (check the mount, "+
		"--data-dir and --wal-dir) and restart it. If the data is lost, start it with "+
		"--repair-from-peers, or replace it manually: `detcdctl member remove %x`, then "+
		"`detcdctl member add NAME --learner --peer-urls=URL`, start it with an empty data "+
		"directory and --initial-cluster-state=existing, and `detcdctl member promote ID` "+
		"(see docs/disaster-recovery.md#replace-a-member)",
		self, ErrBootstrapped, uint64(by), cluster, self))
}

// initialEntries returns the changes that add the initial members, sorted by id so that all logs
// begin alike. They are in the oldest format version, in which every cluster begins.
func initialEntries(members []core.Peer) (entries []*raftpb.Entry) {
	for _, p := range core.SortedPeers(members) {
		e := &logentry.Proposal{Change: &logentry.MemberChange{
			Kind:   logentry.AddVoter,
			Member: logentry.MemberInfo{ID: uint64(p.ID), Name: p.Name, PeerURLs: p.PeerURLs},
		}}
		entries = append(entries, entryOf(e, format.Oldest))
	}
	return entries
}

func entryOf(e *logentry.Proposal, in format.Version) *raftpb.Entry {
	if e.Change != nil {
		return core.ChangeEntry(e.Change, e.Encode(in))
	}
	return &raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Data: e.Encode(in)}
}

func setPositions(entries []*raftpb.Entry, first, term uint64) {
	for i, e := range entries {
		e.Index = new(first + uint64(i))
		e.Term = new(term)
	}
}
