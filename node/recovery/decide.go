package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
)

// Response is what one machine has answered in a round of requests.
type Response struct {
	// Peer has the name and URLs by which the machine is known.
	core.Peer
	// Report is nil if it is silent. Err then says why.
	*Report
	Err error
	// MemberList is set for a running member, and Report.Cluster is then that list's.
	MemberList []*pb.Member
}

// Action is a member's next step.
type Action uint8

// Actions.
const (
	// Wait asks again.
	Wait Action = iota
	// Remember records that the recovery is done, and leaves the data as it is.
	Remember
	// Join sets the data aside, and takes Decision.Member's place in the cluster of Decision.By.
	Join
	// Pledge keeps the old data from starting again.
	Pledge
	// Build writes the new cluster's data beside the old.
	Build
	// Commit exchanges the old data for the new. From then on the recovery is done.
	Commit
)

// Decision is the result of Decide.
type Decision struct {
	Action Action
	By     *Response
	Member *pb.Member
	// KeepClaim is set if new data that this member has built stays valid while it waits.
	KeepClaim bool
	// Resumed is set if a record in the bucket may be that of this attempt.
	Resumed bool
	// KnownRevision is the highest revision of any member's data.
	KnownRevision int64
	// Reason says why the member waits, and what to do. It has no addresses, as clients see it
	// without authentication. Detail adds to it in the server log.
	Reason, Detail string
}

func wait(format string, args ...any) Decision {
	return Decision{Reason: fmt.Sprintf(format, args...)}
}

func (d Decision) with(detail string) Decision {
	d.Detail = detail
	return d
}

// round is the responses to one round of requests.
type round struct {
	*Plan
	all, initial, listed []*Response
	own                  *Response
}

// Decide returns a member's next step. responses begins with those of Plan.Cluster, in order, its
// own included. The rest are from other members that their data or member lists name. All requests
// must have been sent after the member has published its own report.
func (p *Plan) Decide(responses []*Response) Decision {
	initial := responses[:len(p.Cluster)]
	r := &round{Plan: p, initial: initial, all: slices.Clone(initial)}
	for _, m := range responses[len(initial):] {
		// An old member's address may now be that of an unrelated cluster.
		if m.waits() || m.Report != nil && hasCluster(initial, m.Cluster) {
			r.all = append(r.all, m)
		}
	}
	for _, m := range initial {
		if m.Name == p.Self {
			r.own = m
		}
		if p.lists(m.Name) {
			r.listed = append(r.listed, m)
		}
	}
	if d, done := r.followDone(); done {
		return d
	}
	// After checkPresent, all listed members have reports.
	for _, check := range []func() Decision{r.checkSetting, r.checkSamePlan, r.checkNoQuorum,
		r.checkPresent, r.checkFirstAttempt, r.checkNoneRestored} {
		if d := check(); d.Reason != "" {
			return d
		}
	}
	founder, d := r.chooseFounder()
	switch {
	case founder == nil:
		return d
	case founder != r.own:
		return r.follow(founder)
	}
	return r.found()
}

func hasCluster(members []*Response, id uint64) bool {
	return slices.ContainsFunc(members, func(m *Response) bool {
		return m.Report != nil && m.Cluster == id
	})
}

// followDone decides by the peers that remember this recovery, if there are any.
func (r *round) followDone() (d Decision, done bool) {
	for _, m := range r.all {
		if m.Report == nil || !slices.Contains(m.Done, r.ID()) {
			continue
		}
		if r.own.Cluster != 0 && m.Cluster == r.own.Cluster {
			return Decision{Action: Remember, By: m}, true
		}
		if !done || d.Action == Wait && m.MemberList != nil {
			d, done = r.join(m), true
		}
	}
	return d, done
}

// join decides by a peer in the recovered cluster.
func (r *round) join(peer *Response) Decision {
	i := slices.IndexFunc(peer.MemberList, func(m *pb.Member) bool { return isAt(m, r.own) })
	switch {
	case peer.MemberList == nil:
		return wait("%s has recovered, but does not serve yet. If the member that had the new "+
			"data is lost, give all members a new name", peer.Name)
	case i >= 0 && peer.MemberList[i].GetName() == "":
		return Decision{Action: Join, By: peer, Member: peer.MemberList[i]}
	case !r.own.HasData(): // it is wiped or new, like any member without the setting
		return Decision{Action: Remember, By: peer}
	}
	return wait("the recovered cluster has no unstarted member at this one's peer URLs. Replace " +
		"this member (docs/disaster-recovery.md#replace-a-member-manually)")
}

func isAt(m *pb.Member, machine *Response) bool {
	return slices.ContainsFunc(m.GetPeerURLs(), func(url string) bool {
		return slices.Contains(machine.PeerURLs, url)
	})
}

// checkSetting is no part of NewPlan, as a setting that is done stays valid whatever changes.
func (r *round) checkSetting() Decision {
	if used := names(r.all, func(m *Response) bool {
		return m.Report != nil && IsUsed(r.Name, m.Done)
	}); used != "" {
		return wait("at %s, a recovery of this name has run with other values. Put those back, or "+
			"give all members a new name", used)
	}
	if len(r.listed) < len(r.Members) {
		return wait("members= has a name that is not in --initial-cluster. Correct one of them")
	}
	return Decision{}
}

// checkSamePlan also covers unlisted members, which might otherwise form a second cluster.
func (r *round) checkSamePlan() Decision {
	if others := names(r.all, func(m *Response) bool {
		return m.waits() && m.Plan != r.Digest
	}); others != "" {
		return wait("the setting or --initial-cluster differs at %s. Give all members the same",
			others)
	}
	return Decision{}
}

// checkNoQuorum refuses to begin a cluster beside one that can still commit.
func (r *round) checkNoQuorum() Decision {
	for _, peer := range r.all {
		voters, running := 0, []*Response{}
		for _, m := range peer.MemberList {
			if m.GetIsLearner() || len(m.GetClientURLs()) == 0 {
				continue
			}
			voters++
			if i := slices.IndexFunc(r.all, func(o *Response) bool {
				return o.MemberList != nil && o.Cluster == peer.Cluster && isAt(m, o)
			}); i >= 0 {
				running = append(running, r.all[i])
			}
		}
		if 2*len(running) > voters {
			return wait("a quorum still runs, on %s. Restart these with the setting too, or remove "+
				"it here to rejoin them", names(running, func(*Response) bool { return true }))
		}
	}
	return Decision{}
}

func (r *round) checkPresent() Decision {
	if running := names(r.listed, func(m *Response) bool {
		return m.Report != nil && !m.waits()
	}); running != "" {
		return wait("the setting is missing at %s. Add it there, and restart", running)
	}
	if silent := names(r.listed, func(m *Response) bool { return m.Report == nil }); silent != "" {
		d := wait("no response from %s. Start each with the setting, or power it off and leave it "+
			"out of members=", silent).with(r.describeSilence())
		if r.own.Pledged {
			d.Reason = "no response from " + silent + ", which may be loading the recovered data. " +
				"Check that it runs"
		}
		d.KeepClaim = true // one lost request must not repeat a long restore
		return d
	}
	if busy := names(r.listed, func(m *Response) bool { return m.Surveying }); busy != "" {
		d := wait("the data of %s is being read", busy)
		d.KeepClaim = true
		return d
	}
	return Decision{}
}

// checkFirstAttempt keeps wiped members from repeating a recovery that silent ones remember. Like a
// bootstrap, it needs all initial members, unless a bucket has a record.
func (r *round) checkFirstAttempt() Decision {
	if slices.ContainsFunc(r.listed, func(m *Response) bool { return m.Data != nil }) {
		return Decision{}
	}
	if dialed := names(r.listed, func(m *Response) bool {
		// Only a member list shows whether the dialer's cluster has a quorum.
		return m.Dialer != 0 && !slices.ContainsFunc(r.all, func(o *Response) bool {
			return o.MemberList != nil && o.Cluster == m.Dialer
		})
	}); dialed != "" {
		return wait("a running cluster tries to reach %s, and --initial-cluster lacks its "+
			"members. List them there, or stop them", dialed)
	}
	silent := names(r.initial, func(m *Response) bool { return m.Report == nil })
	if silent != "" && r.Source == File {
		return wait("no listed member has intact data, and %s may have recovered already. Start "+
			"each, or remove it from --initial-cluster on all members", silent)
	}
	return Decision{}
}

// checkNoneRestored keeps a forgotten setting from replacing an operator's later restore.
func (r *round) checkNoneRestored() Decision {
	if restored := names(r.listed, func(m *Response) bool {
		return m.Data != nil && m.Data.Restored
	}); restored != "" {
		return wait("a backup was restored by hand at %s. To start it, remove the setting. "+
			"Otherwise set it aside (docs/offline.md#set-data-aside)", restored)
	}
	return Decision{}
}

func (r *round) describeSilence() string {
	var all []string
	for _, m := range r.listed {
		if m.Err != nil {
			all = append(all, fmt.Sprintf("%s: %v", m.Name, m.Err))
		}
	}
	return strings.Join(all, "; ")
}

// chooseFounder returns the member that writes the new cluster's data, or else a refusal.
func (r *round) chooseFounder() (*Response, Decision) {
	var latest *Response
	for _, m := range r.listed {
		if m.Data != nil && (latest == nil || m.Data.End().After(latest.Data.End())) {
			latest = m
		}
	}
	if d := r.checkNoneForgotten(latest); d.Reason != "" {
		return nil, d
	}
	if r.Source != Survivors {
		return r.chooseRestorer()
	}
	if d := r.checkSurvivors(latest); d.Reason != "" {
		return nil, d
	}
	return latest, Decision{}
}

// checkNoneForgotten keeps an outdated --initial-cluster, as on kubeadm's first node, from leaving
// members out unasked.
func (r *round) checkNoneForgotten(latest *Response) Decision {
	if r.Members != nil || latest == nil {
		return Decision{}
	}
	for _, voter := range latest.Data.Voters {
		if !slices.ContainsFunc(r.Cluster, func(m core.Peer) bool {
			return m.Name == voter.Name || slices.Equal(m.PeerURLs, voter.PeerURLs)
		}) {
			return wait("--initial-cluster lacks the old member %q. List all members there, or "+
				"name those that take part in members=", voter.Name)
		}
	}
	return Decision{}
}

const leaveOut = "Leave out those whose writes may be lost, with members="

// checkSurvivors refuses unless latest certainly has all that the listed members have committed.
func (r *round) checkSurvivors(latest *Response) Decision {
	for _, m := range r.listed {
		if m.Damaged != "" {
			return wait("the data of %s is damaged, and may be the most recent. Leave it out of "+
				"members=, or salvage it (docs/disaster-recovery.md#salvage-a-damaged-member)",
				m.Name).with(m.Damaged)
		}
	}
	if latest == nil {
		return wait("no listed member has data. Check their mounts, or recover from a backup. To " +
			"use what an earlier recovery has kept, move the contents of before-NAME back")
	}
	for _, m := range r.listed {
		switch {
		case m.Data == nil:
		case m.Cluster != latest.Cluster || m.Data.History != latest.Data.History:
			return wait("%s and %s have different histories. %s", latest.Name, m.Name, leaveOut).
				with(r.describeData())
		case latest.Data.lacksCommitted(m.Data):
			return wait("%s has the most recent log, but lacks entries that %s has committed. %s",
				latest.Name, m.Name, leaveOut).with(r.describeData())
		}
	}
	return Decision{}
}

func (r *round) describeData() string {
	var all []string
	for _, m := range r.listed {
		if d := m.Data; d != nil {
			all = append(all, fmt.Sprintf("%s has history %x of cluster %x, up to revision %d "+
				"(entry %d of term %d)", m.Name, uint64(d.History), m.Cluster, d.Revision,
				d.End().Index, d.End().Term))
		}
	}
	return strings.Join(all, "; ")
}

// chooseRestorer returns the first listed member that can read the backup.
func (r *round) chooseRestorer() (first *Response, _ Decision) {
	for _, m := range r.listed {
		if m.Backup == "" {
			continue
		}
		first = cmp.Or(first, m)
		if m.Backup != first.Backup {
			return nil, wait("%s and %s have different snapshot files. Remove the wrong one, and "+
				"restart that member", first.Name, m.Name)
		}
	}
	if first == nil {
		return nil, wait("no listed member can read %s. Their server logs say why",
			r.describeSource()).with(r.own.NoBackup)
	}
	return first, Decision{}
}

func (r *round) follow(founder *Response) Decision {
	if founder.Claim == Built && !r.own.Pledged {
		return Decision{Action: Pledge}
	}
	return r.Describe(founder.Name, founder.Report)
}

// Describe returns the decision to wait for a founder, with its progress.
func (p *Plan) Describe(founder string, report *Report) Decision {
	switch {
	case report.Failure != "":
		return wait("%s has failed to restore %s, and will retry. The server log says why",
			founder, p.describeSource()).with(report.Failure)
	case report.Progress != "":
		return wait("%s is restoring %s (%s)", founder, p.describeSource(), report.Progress)
	}
	return wait("%s is restoring %s", founder, p.describeSource())
}

// found returns the next step of the chosen founder.
func (r *round) found() (d Decision) {
	rivals := names(r.listed, func(m *Response) bool { return m != r.own && m.Claim != Unclaimed })
	unpledged := names(r.all, func(m *Response) bool { // unlisted ones could be a quorum too
		return m != r.own && m.waits() && !m.Pledged
	})
	switch {
	case rivals != "":
		d = wait("%s has yet to give up its own restore", rivals)
	case r.own.Claim == Unclaimed:
		d.Action = Build
	case unpledged != "":
		d = wait("the new data is ready, and %s must confirm that", unpledged)
	default:
		d.Action = Commit
	}
	d.KeepClaim = true
	for _, m := range r.all {
		d.Resumed = d.Resumed || m.waits() && m.Recorded
		if m.waits() && m.Data != nil {
			d.KnownRevision = max(d.KnownRevision, m.Data.Revision)
		}
	}
	return d
}

// names joins the names of the members that match.
func names(members []*Response, match func(*Response) bool) string {
	var all []string
	for _, m := range members {
		if match(m) {
			all = append(all, m.Name)
		}
	}
	slices.Sort(all)
	return strings.Join(all, " and ")
}
