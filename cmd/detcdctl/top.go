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
	"github.com/detcd/detcd/node/inspectpb"
)

const topHelp = `Show the cluster's health, each member's throughput and latency, current problems, and the
busiest keys. On a terminal the display refreshes until you press q; < and > select the sort column.
Piped output is printed once.

P50 and P99 are write latency, and SYNC P99 is fsync latency. With continuous backup, UNSHIPPED is
the age of the oldest write that is not backed up.

It works without quorum. A member counts as down after 1.5 s, unless --command-timeout is set.`

func (a *app) topCommand() *cobra.Command {
	var cluster bool
	var every time.Duration
	c := &cobra.Command{
		Use:   "top [options]",
		Short: "Monitor the cluster's health, throughput and latency",
		Long:  topHelp,
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if every < minTopPause {
				return badArgs("--interval must be at least %v", minTopPause)
			}
			return a.top(cmd, cluster, every)
		},
	}
	c.Flags().BoolVar(&cluster, "cluster", false,
		"use all endpoints from the cluster's member list")
	c.Flags().Var(parse.DurationFlag(&every, 2*time.Second), "interval",
		"refresh interval")
	return c
}

// minTopPause is the least time between two questions to a member.
const minTopPause = 500 * time.Millisecond

func (a *app) top(cmd *cobra.Command, cluster bool, every time.Duration) error {
	if err := a.begin(cmd, false); err != nil {
		return err
	}
	asked, err := a.askedMembers(cmd, cluster)
	if err != nil {
		return err
	}
	defer asked.close()
	if screen := a.screen(); screen != nil && a.printer.Simple() {
		return asked.live(screen, every)
	}
	progress := a.progress(func() string { return "querying the members" })
	all := asked.top()
	progress.stop()
	if all.Verdict.Urgent && !a.terminal && a.printer.Simple() {
		fmt.Fprintln(a.stderr, show.Plain(all.Verdict.Text)) // scripts expect the table first on stdout
	}
	if err := a.print(show.TopOnce(all)); err != nil {
		return err
	}
	if !slices.ContainsFunc(all.Members, func(m show.TopMember) bool { return m.Error == "" }) {
		return failure{code: exitError} // all is said
	}
	return nil
}

// memberAnswer is what one endpoint has answered.
type memberAnswer struct {
	endpoint string
	failed   *unanswered // then there is nothing else, but for what its metrics tell
	status   *pb.StatusResponse
	activity *inspectpb.ActivityResponse
	// ahead is how far the member's clock is ahead of this machine's.
	ahead time.Duration
}

// topSeconds is how much of the last hour top asks for: the present.
const topSeconds = 1

// top asks how the members do, and joins their answers.
func (m *askedMembers) top() (t show.Top) {
	all := askAll(m, m.activityOf)
	var newest *inspectpb.ActivityResponse
	for i, one := range all {
		t.Members = append(t.Members, topMember(one, m.members[i].who))
		if one.failed == nil && one.activity.GetRevision() > newest.GetRevision() {
			newest = one.activity
		}
		if a := one.activity; a != nil && a.ShadowBehindMs != nil {
			t.Shadow, t.ShadowBehindMs = true, max(t.ShadowBehindMs, a.GetShadowBehindMs())
		}
	}
	t.Problems = append(m.problems(pendingVoters(all)), problemsOf(all)...)
	slices.SortStableFunc(t.Problems, func(a, b show.TopProblem) int {
		return -cmp.Compare(urgency(a), urgency(b))
	})
	verdict, rest := verdictOf(all, t)
	t.Verdict = verdict
	if m.app.terminal && m.app.printer.Simple() {
		t.Terminal = true
		t.Problems = rest
		for i, one := range all {
			// The verdict has the advice for a plain outage, but not for TLS errors.
			if verdict.Advice != "" && one.failed != nil && one.failed.down && one.failed.detail == "" {
				t.Members[i].Advice = ""
			}
		}
	}
	// All members know of all writes, so one tells.
	for _, b := range newest.GetPrefixes() {
		t.Written = append(t.Written, show.TopWritten{Name: b.GetName(), Writes: b.GetWrites()})
	}
	for _, b := range newest.GetUsers() {
		t.Writers = append(t.Writers, show.TopWritten{Name: b.GetName(), Writes: b.GetWrites()})
	}
	t.Sort(0)
	return t
}

func (m *askedMembers) activityOf(ctx context.Context, one *askedMember) memberAnswer {
	told := memberAnswer{endpoint: one.endpoint, failed: one.failed, status: one.status}
	if one.failed != nil {
		if metrics := m.metricsOf(ctx, one); metrics != nil {
			told.status, told.activity = metrics.answers()
			told.activity.Problems = append(told.activity.Problems, &inspectpb.Problem{
				Text:   fmt.Sprintf("Only /metrics is available from this member: %v.", one.failed),
				Advice: one.failed.advice, Urgent: true,
			})
		}
		return told
	}
	ctx, cancel := context.WithTimeout(ctx, m.patience) // the screen waits for all
	defer cancel()
	inspect := inspectpb.NewInspectClient(one.client.ActiveConnection())
	activity, err := inspect.Activity(ctx, &inspectpb.ActivityRequest{Seconds: topSeconds})
	if err != nil {
		told.failed = m.explain(err, m.patience)
		return told
	}
	told.activity = activity
	if times := activity.GetUnixMs(); len(times) > 0 {
		told.ahead = time.Until(time.UnixMilli(times[len(times)-1]))
	}
	return told
}

// topMember is the row of an answer. who is known to be at its endpoint, or nil.
func topMember(m memberAnswer, who *pb.Member) show.TopMember {
	if m.activity == nil {
		return show.TopMember{
			Endpoint: m.endpoint, ID: who.GetID(), Name: who.GetName(),
			Error: m.failed.Error(), Advice: m.failed.advice,
		}
	}
	id := m.status.Header.GetMemberId()
	told := show.TopMember{
		Endpoint: m.endpoint, ID: id, Name: cmp.Or(who.GetName(), m.name()), Version: m.status.Version, Leader: m.status.Leader == id, Learner: m.status.IsLearner,
		Revision: m.activity.GetRevision(), Numbers: map[string]float64{},
	}
	for _, s := range m.activity.GetSeries() {
		if n := len(s.GetValues()); n > 0 && !math.IsNaN(s.GetValues()[n-1]) {
			told.Numbers[s.GetName()] = s.GetValues()[n-1]
		}
	}
	return told
}

// name is the member's or, if it has none, its id.
func (m *memberAnswer) name() string {
	id := m.status.Header.GetMemberId()
	for _, p := range m.activity.GetMembers() {
		if p.GetId() == id && p.GetName() != "" {
			return p.GetName()
		}
	}
	return fmt.Sprintf("%x", id)
}

// clocksApart is how far clocks may be apart. A member's answer may itself be a second old.
const clocksApart = 5 * time.Second

// problemsOf says each problem once, whoever has told it.
func problemsOf(all []memberAnswer) (found []show.TopProblem) {
	var first, last *memberAnswer
	for i := range all {
		m := &all[i]
		if m.failed == nil && (first == nil || m.ahead < first.ahead) {
			first = m
		}
		if m.failed == nil && (last == nil || m.ahead > last.ahead) {
			last = m
		}
		for _, p := range m.activity.GetProblems() {
			told := show.TopProblem{Text: p.GetText(), Advice: p.GetAdvice(), Urgent: p.GetUrgent()}
			found = withProblem(found, told, m.name())
		}
	}
	if first != nil && last.ahead-first.ahead > clocksApart {
		found = append(found, show.TopProblem{
			Text: fmt.Sprintf("Clock skew: %s is %v ahead of %s.", last.name(), (last.ahead - first.ahead).Round(time.Second), first.name()),
			Advice: "Synchronize the clocks with NTP. Certificates, tokens and log timestamps depend " +
				"on them.",
		})
	}
	return found
}

// withProblem adds what a member has told, unless another one has. If it is about that member
// itself, its name is noted.
func withProblem(found []show.TopProblem, p show.TopProblem, member string) []show.TopProblem {
	at := slices.IndexFunc(found, func(f show.TopProblem) bool { return f.Text == p.Text })
	if at < 0 {
		at, found = len(found), append(found, p)
	}
	if strings.Contains(strings.ToLower(p.Text), "this member") {
		found[at].Members = append(found[at].Members, member)
	}
	return found
}

func urgency(p show.TopProblem) int {
	if p.Urgent {
		return 1
	}
	return 0
}
