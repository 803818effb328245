package server

import (
	"fmt"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/inspectpb"
)

// condition is what problems are found in. The bounds are those of deploy/alerts.yaml, unless
// something else is said.
type condition struct {
	now     time.Time
	status  node.Status
	members []*inspectpb.Peer
	alarms  []*pb.AlarmMember
	hour    []point // the newest last
	// astray: the files went away. damaged counts the files that were found damaged.
	astray  bool
	damaged uint64
	// certificates end at these times, by port.
	certificates map[string]time.Time
	// connections is how many clients may have at most. byHand: nobody but an operator ends alarms.
	connections int
	byHand      bool
	// namesClients is not for reports, which are handed on to others.
	namesClients bool

	found []*inspectpb.Problem
}

// condition gathers what is known now.
func (r *recorder) condition(hour []point, members []*inspectpb.Peer) *condition {
	s := r.server
	v := s.driver.View()
	defer v.Release()
	c := &condition{
		now: time.Now(), status: s.driver.Status(), members: members, alarms: v.Alarms(), hour: hour,
		astray: s.files.unwritable() != nil, damaged: s.watcher.damaged.Load(), certificates: map[string]time.Time{},
		connections: s.descriptors.clients, byHand: s.config.KeepAlarms,
	}
	for port, credentials := range map[string]*tls.Credentials{"members": s.sockets.tls, "clients": s.clientTLS} {
		if credentials == nil {
			continue
		}
		if end, shown := credentials.Expires(); shown {
			c.certificates[port] = end
		}
	}
	return c
}

// problems says what is wrong, and what to do; the urgent ones first.
func (c *condition) problems() []*inspectpb.Problem {
	c.lookAtCluster()
	c.lookAtSpace()
	c.lookAtDisk()
	c.lookAtCertificates()
	c.lookAtClients()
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

const (
	// manyEntries is how far a member may be behind.
	manyEntries = 10_000
	// manyLeaders is how many leaders there may be in a quarter of an hour.
	manyLeaders = 3
)

func (c *condition) lookAtCluster() {
	if c.status.Failed != nil {
		c.urgent("Its log says why. What it has acknowledged is safe.", "This member has stopped serving.")
	}
	if c.status.Leader == 0 && !c.status.ExpectsLeader {
		c.urgent("A majority of the members has to run, and to reach each other: start those that are down, or look at the network.",
			"No leader is known, so nothing can be written.")
	}
	for _, a := range c.alarms {
		if a.GetAlarm() != pb.AlarmType_CORRUPT {
			continue
		}
		if a.GetMemberID() == 0 {
			c.urgent("Start members that are down, as they can decide. Else remove those that you trust least, and then run `detcdctl alarm disarm`.",
				"Members have different data, and no majority says which is right: all changes are refused.")
			continue
		}
		c.urgent("Test its memory. Then start it again with --repair-from-peers.", "%s has other data than the majority, and serves nobody.", c.nameOf(a.GetMemberID()))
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
		if p.at > c.now.Add(-15*time.Minute).UnixMilli() {
			changes = c.last(leaderChanges) - float64(p.values[leaderChanges])
			break
		}
	}
	if changes > manyLeaders {
		c.say("Members or their network stop for longer than the election timeout. Look at the processors, the disks and the round trips.",
			"The leader has changed %.0f times within 15 minutes.", changes)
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
		c.urgent(advice+" If a member is short of memory or disk, its log says how much it lacks.", "Nothing new is stored, as space is short: the alarm NOSPACE is up.")
	case quota > 0 && data > 0.85*quota:
		c.urgent("Compact the history, delete keys, or raise --quota-backend-bytes. Nothing needs to be defragmented.",
			"The data takes %.0f %% of the quota. Beyond it nothing new is stored.", 100*data/quota)
	}
	if used, limit := c.last(memoryBytes), c.last(memoryLimit); used > 0.8*limit {
		c.say("From 90 % on it refuses large reads and new watches. Compact the history, delete keys, or give it more.",
			"This member needs %.0f %% of the memory that it may take.", 100*used/limit)
	}
	if free := c.last(diskFree); free < 2*data+256<<20 {
		c.urgent("It needs room for the next snapshot beside the last one, and for its log. Make room there: a member whose disk is full ends.",
			"This member has %.0f MiB left on its disk.", free/(1<<20))
	}
}

// slowSync is from how many milliseconds on syncs are told of. An alert that wakes somebody begins at
// half a second; who looks here wants to know earlier.
const slowSync = 100

func (c *condition) lookAtDisk() {
	const slow = "Look at the disk, and at who else uses it. Give the log a disk of its own (--wal-dir), or a faster one."
	if c.astray {
		c.urgent("Save the data: `detcdctl snapshot save FILE`. Then put the same directory back, and the member goes on.",
			"This member takes no more writes, as its files were deleted or moved, or their volume unmounted.")
	}
	if c.damaged > 0 {
		c.urgent("The member writes it anew from its memory. The disk is failing: replace it.", "Damage was found on this member's disk.")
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

// Certificates are told of a month before they end, and are urgent in the last week.
const certificateSoon, certificateNow = 30 * 24 * time.Hour, 7 * 24 * time.Hour

func (c *condition) lookAtCertificates() {
	for _, port := range []string{"clients", "members"} {
		end, known := c.certificates[port]
		left := end.Sub(c.now)
		if !known || left > certificateSoon {
			continue
		}
		p := &inspectpb.Problem{
			Text:   fmt.Sprintf("The certificate that this member shows to %s ends in %.0f days.", port, math.Floor(left.Hours()/24)),
			Advice: "Exchange the files, or those of the authority if that ends first. No restart is needed.", Urgent: left < certificateNow,
		}
		if left < 0 {
			p.Text = fmt.Sprintf("The certificate that this member shows to %s has ended.", port)
		}
		c.found = append(c.found, p)
	}
}

func (c *condition) lookAtClients() {
	if i := slices.IndexFunc(c.status.Waiting, func(w node.Waiting) bool { return w.Overloaded() }); i >= 0 {
		who := ""
		if c.namesClients {
			who = ": " + c.status.Waiting[i].String()
		}
		c.say("Others go on. The metric detcd_waiting_seconds says who waits, and for what.",
			"A client asks for more than this member can do, and waits%s.", who)
	}
	if open := c.last(clientCount); open > 0.8*float64(c.connections) {
		c.say("Raise the limit of open files (ulimit -n, or LimitNOFILE of systemd), or see who opens so many.",
			"Clients have %.0f connections open, and there may be %d.", open, c.connections)
	}
}

// last is the newest value of a series.
func (c *condition) last(series int) float64 {
	return float64(c.hour[len(c.hour)-1].values[series])
}
