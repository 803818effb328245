package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	memberPollInterval = 500 * time.Millisecond
	memberPollTimeout  = 2 * time.Second
	// progressLogInterval is how often an unchanged summary is repeated without a terminal.
	progressLogInterval = 10 * time.Second
	// readyPercent is how much of the Raft log a ready member has applied. Servers require the same
	// before promoting a learner.
	readyPercent = 90
)

// A memberWaiter polls a newly added member.
type memberWaiter struct {
	app     *app
	client  *clientv3.Client
	config  *clientv3.Config
	id      uint64
	name    string
	promote bool
}

// waitState is the progress of a new member.
type waitState struct {
	summary string
	detail  string // numbers, which change often
	ready   bool
}

func (s waitState) String() string { return s.summary + s.detail }

// memberWait waits until a new member serves clients and has caught up, or ctx is done. With
// promote, it then promotes the member, unless --learner-auto-promote already has. Progress goes to
// stderr: one updating line on a terminal, and separate lines otherwise.
func (a *app) memberWait(ctx context.Context, id uint64, name string, promote bool) error {
	config, err := a.config()
	if err != nil {
		return err
	}
	c, err := dial(config)
	if err != nil {
		return err
	}
	defer c.Close()
	w := &memberWaiter{app: a, client: c, config: config, id: id, name: name, promote: promote}
	var state atomic.Pointer[waitState]
	state.Store(&waitState{summary: "waiting for " + name})
	progress := a.startProgress(func() string { return state.Load().String() })
	printed, printedAt := "", time.Time{}
	for {
		s, err := w.poll(ctx)
		if err != nil || s.ready {
			progress.stop()
			if err != nil {
				return orFailure(err, exitError)
			}
			return a.printFinalState(s)
		}
		if ctx.Err() == nil {
			state.Store(&s)
		}
		if !a.terminal && (s.summary != printed || time.Since(printedAt) >= progressLogInterval) {
			printed, printedAt = s.summary, time.Now()
			fmt.Fprintln(a.stderr, s)
		}
		select {
		case <-time.After(memberPollInterval):
		case <-ctx.Done():
			progress.stop()
			return fail(exitError, "the member was added, but did not become ready in time: %s", state.Load())
		}
	}
}

// printFinalState prints the outcome. It uses stderr if stdout has a machine-readable format.
func (a *app) printFinalState(s waitState) error {
	if a.printer.Simple() {
		return orFailure(a.printer.Printf("%s\n", s), exitError)
	}
	fmt.Fprintln(a.stderr, s)
	return nil
}

// poll returns the member's progress. An error ends the wait.
func (w *memberWaiter) poll(ctx context.Context) (waitState, error) {
	ctx, cancel := context.WithTimeout(ctx, w.app.global.commandTimeout)
	defer cancel()
	list, err := w.client.MemberList(ctx)
	if err != nil {
		return w.handleError(err)
	}
	i := slices.IndexFunc(list.Members, func(m *pb.Member) bool { return m.ID == w.id })
	if i < 0 {
		return waitState{}, fmt.Errorf("member %x was removed from the cluster", w.id)
	}
	member := list.Members[i]
	if member.Name == "" {
		return waitState{summary: w.name + " has not started yet"}, nil
	}
	cluster := w.status(ctx, w.client.Endpoints())
	if cluster == nil {
		return waitState{summary: "the cluster did not report its Raft index"}, nil
	}
	memberStatus := w.status(ctx, member.ClientURLs)
	if memberStatus == nil {
		return waitState{summary: w.name + " has started, but does not serve clients yet", detail: w.sentBytesText(ctx, list.Members, cluster)}, nil
	}
	if memberStatus.RaftAppliedIndex*100 < cluster.RaftIndex*readyPercent {
		return waitState{summary: w.name + " is catching up", detail: fmt.Sprintf(": it has applied %s of %s log entries", humanize.Comma(int64(memberStatus.RaftAppliedIndex)), humanize.Comma(int64(cluster.RaftIndex)))}, nil
	}
	if !member.IsLearner {
		return waitState{ready: true, summary: fmt.Sprintf("Member %16x is ready, and is a voting member", w.id)}, nil
	}
	if w.promote {
		return w.tryPromote(ctx)
	}
	return waitState{ready: true, summary: fmt.Sprintf("Member %16x is ready: promote it with `%s member promote %x`", w.id, w.app.name, w.id)}, nil
}

// handleError converts a transient error into a waitState. Other errors end the wait.
func (w *memberWaiter) handleError(err error) (waitState, error) {
	code := status.Code(err)
	var etcdErr rpctypes.EtcdError // status.Code does not see its code
	if errors.As(err, &etcdErr) {
		code = etcdErr.Code()
	}
	if code == codes.Unavailable || isTimeout(err) {
		return waitState{summary: "the cluster is not responding: " + err.Error()}, nil
	}
	return waitState{}, err
}

// status returns the status from the first URL that responds, or nil.
func (w *memberWaiter) status(ctx context.Context, urls []string) *clientv3.StatusResponse {
	ctx, cancel := context.WithTimeout(ctx, memberPollTimeout)
	defer cancel()
	for _, u := range urls {
		if s, err := w.client.Status(ctx, u); err == nil {
			return s
		}
	}
	return nil
}

// tryPromote promotes the member. If the cluster is not ready, the next poll retries.
func (w *memberWaiter) tryPromote(ctx context.Context) (waitState, error) {
	r, err := w.client.MemberPromote(ctx, w.id)
	switch {
	case err == nil:
		return waitState{ready: true, summary: fmt.Sprintf("Member %16x promoted in cluster %16x", w.id, r.Header.ClusterId)}, nil
	case errors.Is(err, rpctypes.ErrMemberLearnerNotReady), errors.Is(err, rpctypes.ErrUnhealthy), errors.Is(err, rpctypes.ErrMemberNotLearner):
		return waitState{summary: w.name + " is not promoted yet: " + err.Error()}, nil
	}
	return w.handleError(err)
}

// sentBytesText describes how much the leader has sent to the member, or is empty if the leader's
// metrics are unavailable. During a snapshot transfer, this is the only sign of progress.
func (w *memberWaiter) sentBytesText(ctx context.Context, members []*pb.Member, cluster *clientv3.StatusResponse) string {
	i := slices.IndexFunc(members, func(m *pb.Member) bool { return m.ID == cluster.Leader })
	if i < 0 || len(members[i].ClientURLs) == 0 {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, memberPollTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, members[i].ClientURLs[0]+"/metrics", nil)
	if err != nil {
		return ""
	}
	transport := &http.Transport{TLSClientConfig: w.config.TLS}
	defer transport.CloseIdleConnections()
	resp, err := (&http.Client{Transport: transport}).Do(request)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		if text, ok := strings.CutPrefix(lines.Text(), fmt.Sprintf(`etcd_network_peer_sent_bytes_total{To="%x"} `, w.id)); ok {
			if bytes, err := strconv.ParseFloat(text, 64); err == nil {
				return fmt.Sprintf(": the leader has sent %s, and the database size is %s", humanize.Bytes(uint64(bytes)), humanize.Bytes(uint64(cluster.DbSizeInUse)))
			}
		}
	}
	return ""
}
