package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/netio/clusterhealth"
	"github.com/detcd/detcd/node/inspectpb"
)

const eventsHelp = `Show what has happened in the cluster, oldest first: starts, elections and their causes, changes of
health, lost connections, alarms, changes of members and format, snapshot transfers, and failures
of disks, backups and TLS files, and the errors of the server log. Each line names the members that
recorded it. ! marks a problem.

Members keep their last 100 events of each kind in memory, so a restart empties a member's list.
Times are in this machine's time zone. If clocks are skewed, they are by that of the first endpoint
that responds.

It works without quorum, and has the permissions of top. Output formats: simple, json.`

func (a *app) eventsCommand() *cobra.Command {
	var since string
	c := &cobra.Command{
		Use:   "events [options]",
		Short: "Show the recent events of all members as one timeline",
		Long:  eventsHelp,
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			var from time.Time
			if cmd.Flags().Changed("since") {
				from, err = parse.Time(since, time.Now())
			}
			if err != nil {
				return badArgs("--since %q: %v", since, err)
			}
			return a.events(cmd, from)
		},
	}
	c.Flags().StringVar(&since, "since", "", "omit events before this `time`: "+parse.TimeForms)
	c.Flags().Bool("cluster", true, "ignored, as all members are always queried")
	_ = c.Flags().MarkHidden("cluster") // it exists
	return c
}

func (a *app) events(cmd *cobra.Command, since time.Time) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	prober, err := a.newProber(cmd, false)
	if err != nil {
		return err
	}
	defer prober.close()
	progress := a.startProgress(func() string { return "querying the members" })
	found := eventLists{lists: map[uint64][]*inspectpb.Event{}, failures: map[uint64]string{}}
	// The endpoints fetch their peers' events, as a client may reach only one member. A partition
	// is the opposite case, so the missing members are then queried directly.
	found.query(prober, true)
	if len(found.missing()) > 0 {
		prober.needsDiscovery = true
		found.query(prober, false)
	}
	progress.stop()
	if len(found.members) == 0 {
		first := prober.members[0]
		return failure{code: exitError, err: fmt.Errorf("no member returned its events: %s: %v. %s",
			first.endpoint, first.err, first.err.advice)}
	}
	return a.print(found.timeline(since).answer())
}

// eventLists collects the events of a cluster's members.
type eventLists struct {
	// lists and failures are by member ID. Only an older build has an empty list.
	lists    map[uint64][]*inspectpb.Event
	failures map[uint64]string
	members  []*inspectpb.Peer
	// clusters has the given endpoints' cluster IDs. A discovered address may have been reused.
	clusters []uint64
	// clock is the clockOffset of the first response, to whose clock the others are converted.
	clock *time.Duration
}

// query adds the responses of the prober's endpoints, and with others, those of their peers.
func (l *eventLists) query(pr *prober, others bool) {
	request := &inspectpb.ActivityRequest{Seconds: topSeconds, Events: true, Others: others}
	var listed sync.Map // each address's member ID, which another cluster's list could replace
	all := queryAll(pr, func(ctx context.Context, m *probedMember) memberResponse {
		listed.Store(m, m.info.GetID())
		if m.err != nil {
			return memberResponse{}
		}
		client := inspectpb.NewInspectClient(m.client.ActiveConnection())
		response, err := client.Activity(ctx, request)
		if err != nil {
			m.err = pr.explain(err, pr.app.global.commandTimeout)
		}
		return memberResponse{activity: response, clockOffset: clockOffset(response)}
	})
	for i := range all {
		m := pr.members[i]
		response := all[i].activity
		if response == nil {
			l.failures[m.info.GetID()] = m.err.Error()
			continue
		}
		cluster := m.status.GetHeader().GetClusterId()
		if others {
			l.clusters = append(l.clusters, cluster)
		} else if !slices.Contains(l.clusters, cluster) {
			id, _ := listed.Load(m)
			l.failures[id.(uint64)] = "another cluster answers at its address"
			continue
		}
		l.alignClock(response, all[i].clockOffset)
		l.lists[m.status.GetHeader().GetMemberId()] = response.GetEvents()
		for _, other := range response.GetOthers() {
			if len(other.GetEvents()) > 0 || l.lists[other.GetMember()] == nil {
				l.lists[other.GetMember()] = other.GetEvents()
			}
		}
		for _, peer := range response.GetMembers() {
			if !slices.ContainsFunc(l.members, hasID(peer.GetId())) {
				l.members = append(l.members, peer)
			}
		}
	}
}

// alignClock converts a response's events to the clock of the first one. Its member has already
// converted those of its peers to its own.
func (l *eventLists) alignClock(a *inspectpb.ActivityResponse, offset time.Duration) {
	if l.clock == nil {
		l.clock = &offset
	}
	skew := *l.clock - offset
	if skew.Abs() <= clusterhealth.MaxClockSkew {
		return
	}
	clusterhealth.Shift(a.GetEvents(), skew)
	for _, other := range a.GetOthers() {
		clusterhealth.Shift(other.GetEvents(), skew)
	}
}

func hasID(id uint64) func(*inspectpb.Peer) bool {
	return func(p *inspectpb.Peer) bool { return p.GetId() == id }
}

func (l *eventLists) missing() []*inspectpb.Peer {
	return slices.DeleteFunc(slices.Clone(l.members), func(p *inspectpb.Peer) bool {
		return len(l.lists[p.GetId()]) > 0
	})
}

func (l *eventLists) name(id uint64) (name string) {
	if i := slices.IndexFunc(l.members, hasID(id)); i >= 0 {
		name = l.members[i].GetName()
	}
	return cmp.Or(name, fmt.Sprintf("%x", id))
}

func (l *eventLists) timeline(since time.Time) (t timeline) {
	for _, e := range clusterhealth.Timeline(l.lists, l.members) {
		if !time.UnixMilli(max(e.GetUnixMs(), e.GetLastUnixMs())).Before(since) {
			t.Events = append(t.Events, toEvent(e, l.name))
		}
	}
	for _, m := range l.missing() {
		reason := cmp.Or(l.failures[m.GetId()], "no response")
		if _, responded := l.lists[m.GetId()]; responded {
			reason = "its version records no events"
		}
		t.Missing = append(t.Missing, missingMember{Member: l.name(m.GetId()), Reason: reason})
	}
	return t
}

func toEvent(e *inspectpb.Event, name func(id uint64) string) timelineEvent {
	shown := timelineEvent{Time: time.UnixMilli(e.GetUnixMs()).UTC(), Kind: e.GetKind(),
		Text: e.GetText(), Problem: e.GetProblem(), Repeats: e.GetRepeats()}
	if e.GetRepeats() > 0 {
		shown.Last = time.UnixMilli(e.GetLastUnixMs()).UTC()
	}
	for _, id := range e.GetMembers() {
		shown.Members = append(shown.Members, name(id))
	}
	slices.Sort(shown.Members)
	return shown
}
