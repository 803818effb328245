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
	"github.com/detcd/detcd/netio/build"
	"github.com/detcd/detcd/node/inspectpb"
)

const reportHelp = `Write diagnostics for a bug report to a file or stdout: each member's version, settings,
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
			if err := a.begin(cmd, false); err != nil {
				return err
			}
			return a.report(cmd, cluster, args)
		},
	}
	c.Flags().BoolVar(&cluster, "cluster", false,
		"use all endpoints from the cluster's member list")
	return c
}

func (a *app) report(cmd *cobra.Command, cluster bool, path []string) error {
	asked, err := a.askedMembers(cmd, cluster)
	if err != nil {
		return err
	}
	defer asked.close()
	progress := a.progress(func() string { return "querying the members" })
	r, wrong := asked.report()
	progress.stop()
	if len(path) == 0 {
		err = a.print(show.BugReport(r))
	} else {
		err = orFailure(a.writeReport(path[0], r), exitError)
	}
	if err != nil {
		return err
	}
	wrong.Terminal = a.terminal
	for _, line := range wrong.Troubles(a.width) {
		fmt.Fprintln(a.stderr, line.Text)
	}
	told := func(m show.ReportMember) bool { return len(m.Status) > 0 || m.Metrics != "" }
	if !slices.ContainsFunc(r.Members, told) {
		fmt.Fprintln(a.stderr, "No member responded, so the report has no member data.")
	}
	if len(path) == 0 {
		return nil
	}
	return a.printer.Printf("Report saved at %s\n", path[0])
}

// writeReport writes a whole file, over an older one.
func (a *app) writeReport(path string, r show.Report) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	printer, _ := show.New(io.Writer(f), show.Options{Format: a.printer.Format()}) // the format was good for the other printer
	if err := printer.Print(show.BugReport(r)); err != nil {
		_ = f.Close()
		return err
	}
	return f.Close()
}

// report asks for a report. wrong is for who has asked: it names members and addresses.
func (m *askedMembers) report() (r show.Report, wrong show.Top) {
	r.Time = time.Now().UTC().Format(time.RFC3339)
	r.About = []show.Setting{
		{Name: "version", Value: build.Version}, {Name: "commit", Value: build.Commit()},
		{Name: "system", Value: runtime.GOOS + "/" + runtime.GOARCH},
	}
	r.Members = askAll(m, m.partOf)
	r.Problems = m.problems(nil)
	wrong.Problems = slices.Clone(r.Problems)
	for i, one := range m.members {
		part := &r.Members[i]
		if part.ID == "" && one.who != nil {
			part.ID = fmt.Sprintf("%x", one.who.GetID())
		}
		if one.failed != nil {
			part.Error, part.Why = one.failed.code.String(), one.failed.why
			row := topMember(memberAnswer{endpoint: one.endpoint, failed: one.failed}, one.who)
			wrong.Members = append(wrong.Members, row)
		}
		for _, p := range part.Problems {
			if p.Urgent {
				wrong.Problems = withProblem(wrong.Problems, p, cmp.Or(one.who.GetName(), part.ID))
			}
		}
	}
	return r, wrong
}

// partOf is a member's part of a report. It notes in one why there is no more.
func (m *askedMembers) partOf(ctx context.Context, one *askedMember) (part show.ReportMember) {
	if one.failed != nil {
		if metrics := m.metricsOf(ctx, one); metrics != nil {
			part.ID, part.Metrics = fmt.Sprintf("%x", metrics.id()), metrics.harmless()
		}
		return part
	}
	part, err := reportOf(ctx, one.client, one.status)
	if err != nil {
		one.failed = m.explain(err, m.app.global.commandTimeout)
	}
	return part
}

// reportOf asks one member, whose status is s. What it names of the answers is all that gets into
// the report: the errors of a status name users, and an activity has keys.
func reportOf(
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
	m.About, m.Settings, m.Log, m.Metrics = settingsOf(r.GetAbout()), settingsOf(r.GetSettings()), r.GetLog(), r.GetMetrics()
	m.Turns = r.GetTurns()
	for _, p := range r.GetProblems() {
		m.Problems = append(m.Problems, show.TopProblem{Text: p.GetText(), Advice: p.GetAdvice(), Urgent: p.GetUrgent()})
	}
	activity, err := inspect.Activity(ctx, &inspectpb.ActivityRequest{})
	for _, s := range activity.GetSeries() {
		m.Hour = append(m.Hour, show.Setting{Name: s.GetName(), Value: minutes(s.GetValues())})
	}
	return m, err
}

func settingsOf(all []*inspectpb.Setting) (shown []show.Setting) {
	for _, s := range all {
		shown = append(shown, show.Setting{Name: s.GetName(), Value: s.GetValue()})
	}
	return shown
}

// pointsInMinute is how many points of an hour there are in a minute.
const pointsInMinute = 6

// minutes is each sixth value, with the newest one, in a few digits.
func minutes(values []float64) string {
	var texts []string
	for i := (len(values) - 1) % pointsInMinute; i >= 0 && i < len(values); i += pointsInMinute {
		if math.IsNaN(values[i]) {
			texts = append(texts, "-")
			continue
		}
		texts = append(texts, strconv.FormatFloat(values[i], 'g', 5, 64))
	}
	return strings.Join(texts, " ")
}
