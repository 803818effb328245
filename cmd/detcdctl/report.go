package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/internal/build"
	"github.com/detcd/detcd/node/inspectpb"
)

const reportHelp = `Write diagnostics for a bug report to a file or stdout: the events, and each member's version, flags,
status, recent log lines, event loop timings and metrics. With authentication enabled, only root
gets the full report.

It works without quorum. A member counts as down after 1.5 s, unless --command-timeout is set.

The report is built from an allowlist. It contains no keys, values, user names, addresses or
secrets, and identifies members by ID.

A turn is one iteration of the event loop. The report has the last 32 rows of turns, and 32 from
before each of the last three stalls: 500 ms in which the loop is blocked, or writes wait and
nothing is applied. Fast turns that apply nothing share a row. LATE is timer delay, the columns
WRITES to OTHER count inputs, APPLIED counts Raft entries, and WAITING counts pending writes.`

func (a *app) reportCommand() *cobra.Command {
	var cluster bool
	c := &cobra.Command{
		Use:   "report [options] [file]",
		Short: "Write a file to attach to a bug report, without keys, values or secrets",
		Long:  reportHelp,
		Args:  cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.setup(cmd, false); err != nil {
				return err
			}
			return a.report(cmd, cluster, args)
		},
	}
	c.Flags().BoolVar(&cluster, "cluster", false,
		"use all endpoints from the cluster's member list")
	return c
}

func (a *app) report(cmd *cobra.Command, cluster bool, args []string) error {
	prober, err := a.newProber(cmd, cluster)
	if err != nil {
		return err
	}
	defer prober.close()
	progress := a.startProgress(func() string { return "querying the members" })
	r, summary := prober.report()
	progress.stop()
	if len(args) == 0 {
		err = a.print(show.BugReport(r))
	} else {
		err = orFailure(a.writeReport(args[0], r), exitError)
	}
	if err != nil {
		return err
	}
	summary.Terminal = a.terminal
	if summary.Verdict.Urgent || a.terminal {
		fmt.Fprintln(a.stderr, show.Plain(summary.Verdict.Text))
	}
	for _, line := range summary.ProblemLines(a.width) {
		fmt.Fprintln(a.stderr, line.Text)
	}
	hasData := func(m show.ReportMember) bool { return len(m.Status) > 0 || m.Metrics != "" }
	if !slices.ContainsFunc(r.Members, hasData) {
		fmt.Fprintln(a.stderr, "No member responded, so the report has no member data.")
	}
	if len(args) == 0 {
		return nil
	}
	return a.printer.Printf("Report saved at %s\n", args[0])
}

// writeReport creates or overwrites the file at path.
func (a *app) writeReport(path string, r show.Report) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	// a.setup has validated the format.
	printer, _ := show.New(io.Writer(f), show.Options{Format: a.printer.Format()})
	if err := printer.Print(show.BugReport(r)); err != nil {
		_ = f.Close()
		return err
	}
	return f.Close()
}

// report collects a report. summary names members and addresses, so it is only for the operator.
func (pr *prober) report() (r show.Report, summary show.Top) {
	r.Time = time.Now().UTC().Format(time.RFC3339)
	r.About = []show.Setting{
		{Name: "version", Value: build.Version}, {Name: "commit", Value: build.Commit()},
		{Name: "system", Value: runtime.GOOS + "/" + runtime.GOARCH},
	}
	var responses []memberResponse
	events := eventLists{lists: map[uint64][]*inspectpb.Event{}} // without names
	for _, result := range queryAll(pr, pr.fetchForReport) {
		responses = append(responses, result.response)
		r.Members = append(r.Members, result.section)
		id := result.response.status.GetHeader().GetMemberId()
		events.lists[id] = result.response.activity.GetEvents()
	}
	r.Events = eventLines(events.timeline(time.Time{}).Events, time.UTC)
	v, _ := pr.judge(responses)
	r.State = string(v.State)
	r.Verdict = v.Redacted
	r.Problems = pr.problems(pendingVoters(responses))
	correctAdvice(r.Problems, v)
	summary.Problems = slices.Clone(r.Problems)
	for i, member := range pr.members {
		section := &r.Members[i]
		if section.ID == "" && member.info != nil {
			section.ID = fmt.Sprintf("%x", member.info.GetID())
		}
		if member.err != nil {
			section.Error = member.err.code.String()
			section.Why = member.err.reason
			row := topMember(memberResponse{endpoint: member.endpoint, err: member.err}, member.info)
			summary.Members = append(summary.Members, row)
		}
		correctAdvice(section.Problems, v)
		for _, p := range section.Problems {
			if p.Urgent {
				summary.Problems = addProblem(summary.Problems, p, cmp.Or(member.info.GetName(), section.ID))
			}
		}
	}
	setVerdict(&summary, v)
	return r, summary
}

// reportResult is a member's section of the report, and its input to the verdict.
type reportResult struct {
	response memberResponse
	section  show.ReportMember
}

func (pr *prober) fetchForReport(ctx context.Context, member *probedMember) reportResult {
	// This call is first, as memberReport may set member.err.
	response := pr.requestActivity(ctx, member,
		&inspectpb.ActivityRequest{Seconds: topSeconds, Events: true})
	return reportResult{response, pr.memberReport(ctx, member)}
}

// memberReport returns a member's section of the report. It records a failure in member.err.
func (pr *prober) memberReport(ctx context.Context, member *probedMember) (report show.ReportMember) {
	if member.err != nil {
		if metrics := pr.fetchMetrics(ctx, member); metrics != nil {
			report.ID, report.Metrics = fmt.Sprintf("%x", metrics.memberID()), metrics.redacted()
		}
		return report
	}
	report, err := fetchMemberReport(ctx, member.client, member.status)
	if err != nil {
		member.err = pr.explain(err, pr.app.global.commandTimeout)
	}
	return report
}

// fetchMemberReport queries one member, whose status is s. It copies only selected fields, as
// status errors name users, and an Activity response contains keys.
func fetchMemberReport(
	ctx context.Context, c *clientv3.Client, s *pb.StatusResponse,
) (m show.ReportMember, err error) {
	m.ID = fmt.Sprintf("%x", s.Header.GetMemberId())
	m.Status = []show.Setting{
		{Name: "cluster", Value: fmt.Sprintf("%x", s.Header.GetClusterId())}, {Name: "leader", Value: fmt.Sprintf("%x", s.Leader)},
		{Name: "learner", Value: strconv.FormatBool(s.IsLearner)}, {Name: "term", Value: fmt.Sprint(s.RaftTerm)},
		{Name: "committed", Value: fmt.Sprint(s.RaftIndex)}, {Name: "applied", Value: fmt.Sprint(s.RaftAppliedIndex)},
		{Name: "revision", Value: fmt.Sprint(s.Header.GetRevision())}, {Name: "bytes", Value: fmt.Sprint(s.DbSize)},
		{Name: "quota", Value: fmt.Sprint(s.DbSizeQuota)},
	}
	inspect := inspectpb.NewInspectClient(c.ActiveConnection())
	r, err := inspect.Report(ctx, &inspectpb.ReportRequest{})
	if err != nil {
		return m, err
	}
	m.About, m.Settings, m.Log, m.Metrics = toSettings(r.GetAbout()), toSettings(r.GetSettings()), r.GetLog(), r.GetMetrics()
	m.Turns = r.GetTurns()
	m.Flags = toSettings(r.GetFlags())
	for _, p := range r.GetProblems() {
		m.Problems = append(m.Problems, toTopProblem(p))
	}
	activity, err := inspect.Activity(ctx, &inspectpb.ActivityRequest{})
	for _, s := range activity.GetSeries() {
		m.Hour = append(m.Hour, show.Setting{Name: s.GetName(), Value: formatPerMinute(s.GetValues())})
	}
	return m, err
}

func toSettings(all []*inspectpb.Setting) (settings []show.Setting) {
	for _, s := range all {
		settings = append(settings, show.Setting{Name: s.GetName(), Value: s.GetValue()})
	}
	return settings
}

// samplesPerMinute is the resolution of an activity series.
const samplesPerMinute = 6

// formatPerMinute formats one value per minute, ending with the newest.
func formatPerMinute(values []float64) string {
	var texts []string
	for i := (len(values) - 1) % samplesPerMinute; i >= 0 && i < len(values); i += samplesPerMinute {
		if math.IsNaN(values[i]) {
			texts = append(texts, "-")
			continue
		}
		texts = append(texts, strconv.FormatFloat(values[i], 'g', 5, 64))
	}
	return strings.Join(texts, " ")
}
