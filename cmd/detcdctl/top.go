package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/netio/clusterhealth"
	"github.com/detcd/detcd/node/inspectpb"
)

const topHelp = `Show the cluster's health, each member's throughput and latency, current problems, and the
busiest keys. On a terminal the display refreshes until you press q; < and > select the sort column.
Piped output is printed once.

WRITES/S counts puts and deletes. P50 and P99 are write latency, and SYNC P99 is fsync latency. Rates
and latencies cover the last 5 to 15 s. With continuous backup, UNSHIPPED is the age of the oldest
write that is not backed up. MEMORY excludes garbage and the binary, so it is below the RSS. BEHIND
counts the Raft entries by which a member trails the most advanced one. VERSION is detcd's, and
FORMAT is the data format. The web UI has the same names.

It works without quorum. A member counts as down after 1.5 s, unless --command-timeout is set.`

func (a *app) topCommand() *cobra.Command {
	var cluster bool
	var interval time.Duration
	c := &cobra.Command{
		Use:   "top [options]",
		Short: "Monitor the cluster's health, throughput and latency",
		Long:  topHelp,
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if interval < minTopInterval {
				return badArgs("--interval must be at least %v", minTopInterval)
			}
			return a.top(cmd, cluster, interval)
		},
	}
	c.Flags().BoolVar(&cluster, "cluster", false,
		"use all endpoints from the cluster's member list")
	c.Flags().Var(parse.DurationFlag(&interval, 2*time.Second), "interval",
		"refresh interval")
	return c
}

const minTopInterval = 500 * time.Millisecond

func (a *app) top(cmd *cobra.Command, cluster bool, interval time.Duration) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	prober, err := a.newProber(cmd, cluster)
	if err != nil {
		return err
	}
	defer prober.close()
	if screen := a.screen(); screen != nil && a.printer.Simple() {
		return prober.runTopScreen(screen, interval)
	}
	progress := a.startProgress(func() string { return "querying the members" })
	state := prober.top()
	progress.stop()
	if state.Verdict.Urgent && !a.terminal && a.printer.Simple() {
		fmt.Fprintln(a.stderr, show.Plain(state.Verdict.Text)) // scripts expect the table first on stdout
	}
	if err := a.print(show.TopOnce(state)); err != nil {
		return err
	}
	if !slices.ContainsFunc(state.Members, func(m show.TopMember) bool { return m.Error == "" }) {
		return failure{code: exitError} // already reported
	}
	return nil
}

// memberResponse holds the responses of one endpoint.
type memberResponse struct {
	endpoint string
	err      *probeError // if set, any other data comes from /metrics
	status   *pb.StatusResponse
	activity *inspectpb.ActivityResponse
	// clockOffset is how far the member's clock is ahead of the local one.
	clockOffset time.Duration
}

// topSeconds selects only the newest samples of the activity series.
const topSeconds = 1

// top queries the members and merges their responses.
func (pr *prober) top() (t show.Top) {
	all := queryAll(pr, pr.fetchActivity)
	v, problems := pr.judge(all)
	var newest *inspectpb.ActivityResponse
	for i, resp := range all {
		t.Members = append(t.Members, topMember(resp, pr.members[i].info))
		t.Members[i].LagEntries = lagOf(resp, all, v.State == clusterhealth.Split)
		if resp.err == nil && resp.activity.GetRevision() > newest.GetRevision() {
			newest = resp.activity
		}
		if a := resp.activity; a != nil && a.ShadowBehindMs != nil {
			t.Shadow, t.ShadowBehindMs = true, max(t.ShadowBehindMs, a.GetShadowBehindMs())
		}
	}
	t.Problems = problems
	setVerdict(&t, v)
	if pr.app.terminal && pr.app.printer.Simple() {
		t.Terminal = true
		t.Problems = withoutRepeats(t.Problems, v)
		for i, resp := range all {
			// The verdict has the advice for a plain outage, but not for TLS errors.
			if v.Advice != "" && resp.err != nil && resp.err.down && resp.err.detail == "" {
				t.Members[i].Advice = ""
			}
		}
	}
	// Every member applies all writes, so one response suffices.
	for _, count := range newest.GetPrefixes() {
		t.Written = append(t.Written, show.TopWritten{Name: count.GetName(), Writes: count.GetWrites()})
	}
	for _, count := range newest.GetUsers() {
		t.Writers = append(t.Writers, show.TopWritten{Name: count.GetName(), Writes: count.GetWrites()})
	}
	t.Sort(0)
	return t
}

func (pr *prober) fetchActivity(ctx context.Context, member *probedMember) memberResponse {
	return pr.requestActivity(ctx, member, &inspectpb.ActivityRequest{Seconds: topSeconds})
}

func (pr *prober) requestActivity(ctx context.Context, member *probedMember,
	request *inspectpb.ActivityRequest) memberResponse {
	resp := memberResponse{endpoint: member.endpoint, err: member.err, status: member.status}
	if member.err != nil {
		if metrics := pr.fetchMetrics(ctx, member); metrics != nil {
			resp.status, resp.activity = metrics.toResponses()
			resp.activity.Problems = append(resp.activity.Problems, &inspectpb.Problem{
				Text:   fmt.Sprintf("Only /metrics is available from this member: %v.", member.err),
				Advice: member.err.advice, Urgent: true,
			})
		}
		return resp
	}
	ctx, cancel := context.WithTimeout(ctx, pr.timeout) // the display waits for all members
	defer cancel()
	inspect := inspectpb.NewInspectClient(member.client.ActiveConnection())
	activity, err := inspect.Activity(ctx, request)
	if err != nil {
		resp.err = pr.explain(err, pr.timeout)
		return resp
	}
	resp.activity = activity
	resp.clockOffset = clockOffset(activity)
	return resp
}

// clockOffset estimates from a fresh response how far its member's clock is ahead of the local one.
func clockOffset(a *inspectpb.ActivityResponse) time.Duration {
	times := a.GetUnixMs()
	if len(times) == 0 {
		return 0
	}
	return time.Until(time.UnixMilli(times[len(times)-1]))
}

// topMember converts a response into a row. info is the member at the endpoint, or nil.
func topMember(resp memberResponse, info *pb.Member) show.TopMember {
	if resp.activity == nil {
		return show.TopMember{
			Endpoint: resp.endpoint, ID: info.GetID(), Name: info.GetName(),
			Error: resp.err.Error(), Advice: resp.err.advice,
		}
	}
	id := resp.status.Header.GetMemberId()
	row := show.TopMember{
		Endpoint: resp.endpoint, ID: id, Name: cmp.Or(info.GetName(), resp.name()), Version: resp.status.Version, Leader: resp.status.Leader == id, Learner: resp.status.IsLearner,
		Revision: resp.activity.GetRevision(), Numbers: map[string]float64{},
		DetcdVersion: resp.activity.GetDetails().GetVersion(),
		DataFormat:   resp.activity.GetDetails().GetFormat(),
	}
	for _, s := range resp.activity.GetSeries() {
		if n := len(s.GetValues()); n > 0 && !math.IsNaN(s.GetValues()[n-1]) {
			row.Numbers[s.GetName()] = s.GetValues()[n-1]
		}
	}
	return row
}

// name returns the member's name, or else its ID.
func (m *memberResponse) name() string {
	id := m.status.Header.GetMemberId()
	for _, p := range m.activity.GetMembers() {
		if p.GetId() == id && p.GetName() != "" {
			return p.GetName()
		}
	}
	return fmt.Sprintf("%x", id)
}

// collectProblems returns the members' problems without duplicates, and any clock skew.
func collectProblems(all []memberResponse) (problems []show.TopProblem) {
	var clocks []clusterhealth.Clock
	for _, resp := range all {
		if resp.err == nil {
			clock := clusterhealth.Clock{Member: resp.name(), Offset: resp.clockOffset}
			clocks = append(clocks, clock)
		}
		for _, p := range resp.activity.GetProblems() {
			problems = addProblem(problems, toTopProblem(p), resp.name())
		}
	}
	for _, p := range clusterhealth.ClockSkew(clocks) {
		problems = append(problems, toTopProblem(p))
	}
	return problems
}

// addProblem adds p unless it is a duplicate. If p concerns the reporting member, it records the
// name.
func addProblem(problems []show.TopProblem, p show.TopProblem, member string) []show.TopProblem {
	i := slices.IndexFunc(problems, func(existing show.TopProblem) bool { return existing.Text == p.Text })
	if i < 0 {
		i, problems = len(problems), append(problems, p)
	}
	if strings.Contains(strings.ToLower(p.Text), "this member") {
		problems[i].Members = append(problems[i].Members, member)
	}
	return problems
}

func urgency(p show.TopProblem) int {
	if p.Urgent {
		return 1
	}
	return 0
}
