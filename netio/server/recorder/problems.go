package recorder

import (
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
)

// The bounds from which something is a problem. The alerts in deploy/alerts.yaml are given them by
// `go test ./netio/server/recorder -rewrite`.
const (
	manyEntries              = 10_000 // that a member is behind
	manyLeaders, leadersSpan = 3, 15 * time.Minute
	shadowLate               = time.Minute
	// These are parts of the quota, of the memory and of the connections that there may be.
	fullQuota, fullMemory, fullConnections = 0.85, 0.8, 0.8
	// A disk has room for so many times the data, and so many bytes beside.
	diskCopies, diskSpare = 2, 256 << 20
	certificateNow        = 7 * 24 * time.Hour
	backupsLate           = 5 * time.Minute
)

// An alert wakes somebody. Who looks here wants to know earlier.
const (
	slowSync        = 100 // milliseconds
	certificateSoon = 30 * 24 * time.Hour
	stuckFrom       = time.Second
)

// condition is what problems are found in.
type condition struct {
	now     time.Time
	status  node.Status
	members []*inspectpb.Peer
	alarms  []*pb.AlarmMember
	hour    []point // the newest last
	// stuck is how long the present turn of the event loop has taken.
	stuck time.Duration
	// astray: the files went away. damaged counts the files that were found damaged.
	astray  bool
	damaged uint64
	// certificates end at these times, by port.
	certificates map[string]time.Time
	// connections is how many clients may have at most. byHand: nobody but an operator ends alarms.
	connections int
	byHand      bool
	// names lets problems name clients and the bucket. It is not for reports, which are handed on.
	names bool
	// starting means that the member has not joined its cluster since it started.
	starting bool

	found []*inspectpb.Problem
}

// condition gathers what is known now.
func (r *Recorder) condition(hour []point, members []*inspectpb.Peer) *condition {
	v := r.of.Driver.View()
	defer v.Release()
	return &condition{
		now: time.Now(), status: r.of.Driver.Status(), members: members, alarms: v.Alarms(), hour: hour,
		astray: r.of.Astray() != nil, damaged: r.of.Metrics.Damaged(), certificates: r.of.Certificates(),
		connections: r.of.Descriptors.MaxClients, byHand: r.of.Config.KeepAlarms,
		stuck: r.of.Turns.stuck(time.Now()), starting: r.of.Starting != nil && r.of.Starting(),
	}
}

// problems says what is wrong, and what to do; the urgent ones first.
func (c *condition) problems() []*inspectpb.Problem {
	c.lookAtCluster()
	c.lookAtSpace()
	c.lookAtDisk()
	c.lookAtCertificates()
	c.lookAtClients()
	c.lookAtBackups()
	c.lookAtShadow()
	slices.SortStableFunc(c.found, func(a, b *inspectpb.Problem) int {
		switch {
		case a.GetUrgent() == b.GetUrgent():
			return 0
		case a.GetUrgent():
			return -1
		}
		return 1
	})
	return c.found
}

func (c *condition) urgent(advice, format string, args ...any) {
	c.found = append(c.found, &inspectpb.Problem{Text: fmt.Sprintf(format, args...), Advice: advice, Urgent: true})
}

func (c *condition) say(advice, format string, args ...any) {
	c.found = append(c.found, &inspectpb.Problem{Text: fmt.Sprintf(format, args...), Advice: advice})
}

func (c *condition) lookAtCluster() {
	if c.status.Failed != nil {
		c.urgent("Its log says why. What it has acknowledged is safe.", "This member has stopped serving.")
	}
	if c.stuck > stuckFrom {
		c.urgent("Save what `detcdctl report` tells of it. If it stays like this, start it again.",
			"This member handles nothing: a turn of its event loop has taken %.0f s so far.",
			c.stuck.Seconds())
	}
	if c.status.Leader == 0 && !c.status.ExpectsLeader {
		c.urgent("A majority of the members has to run, and to reach each other: start those that are down, or look at the network. "+
			"If they are lost, see docs/disaster-recovery.md#recover-from-quorum-loss.",
			"No leader is known, so nothing can be written.")
	}
	if c.starting {
		c.say("It serves clients once it has joined a quorum.",
			"This member is starting and serves only diagnostics.")
	}
	for _, a := range c.alarms {
		if a.GetAlarm() != pb.AlarmType_CORRUPT {
			continue
		}
		if a.GetMemberID() == 0 {
			c.urgent("Start members that are down, as they can decide. Else remove those that you trust least, and then run `detcdctl alarm disarm`. "+
				"See docs/corruption.md#no-majority.",
				"Members have different data, and no majority says which is right: all changes are refused.")
			continue
		}
		c.urgent("Test its memory. Then start it again with --repair-from-peers. "+
			"See docs/disaster-recovery.md#replace-a-member.", "%s has other data than the majority, and serves nobody.", c.nameOf(a.GetMemberID()))
	}
	for _, m := range c.members {
		if !m.GetReached() {
			c.say("Start it. If it runs, look at the network, its peer URLs and its certificates: the log of this member says why.",
				"%s is not reached.", c.nameOf(m.GetId()))
		} else if m.GetMatch() > 0 && m.GetMatch()+manyEntries < c.status.Committed {
			c.say("It catches up by itself, unless its disk or the network is too slow.", "%s is %d entries behind.", c.nameOf(m.GetId()), c.status.Committed-m.GetMatch())
		}
	}
	if behind := c.last(behindEntries); behind > manyEntries {
		c.say("It catches up by itself, unless it gets too little processor time.", "This member has still to apply %.0f entries.", behind)
	}
	changes := 0.0
	for _, p := range c.hour {
		if p.at > c.now.Add(-leadersSpan).UnixMilli() {
			changes = c.last(leaderChanges) - float64(p.values[leaderChanges])
			break
		}
	}
	if changes > manyLeaders {
		c.say("Members or their network stop for longer than the election timeout. Look at the processors, the disks and the round trips.",
			"The leader has changed %.0f times within %.0f minutes.", changes, leadersSpan.Minutes())
	}
}

func (c *condition) nameOf(id uint64) string {
	for _, m := range c.members {
		if m.GetId() == id && m.GetName() != "" {
			return "Member " + m.GetName()
		}
	}
	return fmt.Sprintf("Member %x", id)
}

func (c *condition) lookAtSpace() {
	data, quota := c.last(dataBytes), c.last(quotaBytes)
	switch {
	case slices.ContainsFunc(c.alarms, func(a *pb.AlarmMember) bool { return a.GetAlarm() == pb.AlarmType_NOSPACE }):
		advice := "Compact the history, and delete keys that nobody needs; then the alarm ends by itself."
		if c.byHand {
			advice = "Compact the history, and delete keys that nobody needs; then run `detcdctl alarm disarm`."
		}
		c.urgent(advice+" If a member is short of memory or disk, its log says how much it lacks. "+
			"See docs/maintenance.md#recover-from-nospace.", "Nothing new is stored, as space is short: the alarm NOSPACE is up.")
	case quota > 0 && data > fullQuota*quota:
		c.urgent("Compact the history, delete keys, or raise --quota-backend-bytes. Nothing needs to be defragmented.",
			"The data takes %.0f %% of the quota. Beyond it nothing new is stored.", 100*data/quota)
	}
	if used, limit := c.last(memoryBytes), c.last(memoryLimit); used > fullMemory*limit {
		c.say("From 90 % on it refuses large reads and new watches. Compact the history, delete keys, or give it more.",
			"This member needs %.0f %% of the memory that it may take.", 100*used/limit)
	}
	if free := c.last(diskFree); free < diskCopies*data+diskSpare {
		c.urgent("It needs room for the next snapshot beside the last one, and for its log. Make room there: a member whose disk is full ends.",
			"This member has %.0f MiB left on its disk.", free/(1<<20))
	}
}

func (c *condition) lookAtDisk() {
	const slow = "Look at the disk, and at who else uses it. Give the log a disk of its own (--wal-dir), or a faster one."
	if c.astray {
		c.urgent("Save the data: `detcdctl snapshot save FILE`. Then put the same directory back, and the member goes on. "+
			"See docs/corruption.md#missing-files.",
			"This member takes no more writes, as its files were deleted or moved, or their volume unmounted.")
	}
	if c.damaged > 0 {
		c.urgent("The member writes it anew from its memory. The disk is failing: replace it. "+
			"See docs/disaster-recovery.md#replace-a-member.", "Damage was found on this member's disk.")
	}
	if c.status.SnapshotOverdue {
		c.say("Its log says whether room is short, or what else is wrong with the disk.", "This member can't write a snapshot, so its log grows.")
	}
	if c.status.Stalled {
		c.urgent(slow, "The disk of this member does not finish a write.")
	} else if took := typical(c.hour, syncP99, 5*time.Minute); took > slowSync {
		c.say(slow, "Syncs of this member's disk take up to %.0f ms, and each write waits for a majority of the disks.", took)
	}
}

func (c *condition) lookAtCertificates() {
	for _, port := range []struct{ name, to string }{{"client", "clients"}, {"peer", "members"}} {
		end, known := c.certificates[port.name]
		left := end.Sub(c.now)
		if !known || left > certificateSoon {
			continue
		}
		p := &inspectpb.Problem{
			Text:   fmt.Sprintf("The certificate that this member shows to %s ends %s.", port.to, inDays(left)),
			Advice: "Exchange the files, or those of the authority if that ends first. No restart is needed.", Urgent: left < certificateNow,
		}
		if left < 0 {
			p.Text = fmt.Sprintf("The certificate that this member shows to %s has ended.", port.to)
		}
		c.found = append(c.found, p)
	}
}

// inDays says when a time is over that lasts so long, in whole days.
func inDays(left time.Duration) string {
	switch days := int(left.Hours() / 24); days {
	case 0:
		return "within a day"
	case 1:
		return "in 1 day"
	default:
		return fmt.Sprintf("in %d days", days)
	}
}

func (c *condition) lookAtClients() {
	if i := slices.IndexFunc(c.status.Waiting, func(w node.Waiting) bool { return w.Overloaded() }); i >= 0 {
		who := ""
		if c.names {
			who = ": " + c.status.Waiting[i].String()
		}
		c.say("Others go on. The metric detcd_waiting_seconds says who waits, and for what.",
			"A client asks for more than this member can do, and waits%s.", who)
	}
	if open := c.last(clientCount); open > fullConnections*float64(c.connections) {
		c.say("Raise the limit of open files (ulimit -n, or LimitNOFILE of systemd), or see who opens so many.",
			"Clients have %.0f connections open, and there may be %d.", open, c.connections)
	}
}

func (c *condition) lookAtBackups() {
	b := c.status.Backup
	if b.Unshipped > backupsLate { // in the same words at all members, so that top says it once
		c.urgent("Writes go on. The leader knows why: see `detcdctl top --cluster`, or its log. "+
			"All members need the same --backup-to.",
			"Writes of more than %.0f minutes ago are in no backup yet.", backupsLate.Minutes())
	}
	if b.Problem == "" {
		return
	}
	what := "can't use the bucket"
	for cause, failing := range b.Causes() {
		if failing {
			what += " (" + cause + ")"
		}
	}
	if c.names {
		what = strings.TrimSuffix(b.Problem, ".")
	}
	c.say("It retries, and writes are not affected. See docs/backup-restore.md#monitor-backups.",
		"Backups fail, as this member %s.", what)
}

// lookAtShadow names no endpoint, and leaves the reasons to the command that it advises.
func (c *condition) lookAtShadow() {
	switch f := c.status.Follow; {
	case f.Stopped:
		c.urgent("`detcdctl follow status` says why. To follow again, start all members with empty "+
			"data directories.", "This shadow has stopped following its source, and has old data.")
	case f.Phase.Promoting():
		c.say("`detcdctl follow status` says what it waits for.",
			"This shadow is being promoted, and its source may take no writes.")
	case f.Phase == statemachine.Copying:
		c.say("`detcdctl follow status` shows how far it is, and what is in its way.",
			"This shadow is still copying its source, and serves no keys.")
	case f.Behind > shadowLate:
		c.urgent("`detcdctl follow status` says why. If the source compacts what it lacks, it stops.",
			"This shadow may lack more than %.0f seconds of its source's writes.", shadowLate.Seconds())
	}
}

// last is the newest value of a series.
func (c *condition) last(series int) float64 {
	return float64(c.hour[len(c.hour)-1].values[series])
}
