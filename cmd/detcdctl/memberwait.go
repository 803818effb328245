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
	// lookPause is the time between two looks at a new member, lookTimeout that of a question to it.
	lookPause   = 500 * time.Millisecond
	lookTimeout = 2 * time.Second
	// tellAgain is how often a wait is told of where no person looks, if nothing but numbers changes.
	tellAgain = 10 * time.Second
	// readyPercent is how much of the log a member must have to be called ready: servers ask for as much of a learner that is to be promoted.
	readyPercent = 90
)

// newcomer is a member that was added a moment ago, and is waited for.
type newcomer struct {
	app     *app
	client  *clientv3.Client
	config  *clientv3.Config
	id      uint64
	name    string
	promote bool
}

// stage is how far a newcomer has come.
type stage struct {
	what    string // in words
	figures string // and in numbers; they change often
	ready   bool
}

func (s stage) String() string { return s.what + s.figures }

// memberWait waits until a new member serves and has caught up. With promote it lets the member vote then. The cluster may do that by itself, too (detcd's --learner-auto-promote). What it
// waits for stands on a line of the terminal that is renewed, or else in lines of its own, on standard error. It ends when ctx does.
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
	n := &newcomer{app: a, client: c, config: config, id: id, name: name, promote: promote}
	var now atomic.Pointer[stage]
	now.Store(&stage{what: "waiting for " + name})
	progress := a.progress(func() string { return now.Load().String() })
	told, at := "", time.Time{}
	for {
		s, err := n.look(ctx)
		if err != nil || s.ready {
			progress.stop()
			if err != nil {
				return orFailure(err, exitError)
			}
			return a.printLast(s)
		}
		if ctx.Err() == nil {
			now.Store(&s)
		}
		if !a.terminal && (s.what != told || time.Since(at) >= tellAgain) {
			told, at = s.what, time.Now()
			fmt.Fprintln(a.stderr, s)
		}
		select {
		case <-time.After(lookPause):
		case <-ctx.Done():
			progress.stop()
			return fail(exitError, "the member was added, but did not become ready in time: %s", now.Load())
		}
	}
}

// printLast prints how the wait ended. Where a program reads standard output, it has had its answer.
func (a *app) printLast(s stage) error {
	if a.printer.Simple() {
		return orFailure(a.printer.Printf("%s\n", s), exitError)
	}
	fmt.Fprintln(a.stderr, s)
	return nil
}

// look finds out how far the member is. An error ends the wait.
func (n *newcomer) look(ctx context.Context) (stage, error) {
	ctx, cancel := context.WithTimeout(ctx, n.app.global.commandTimeout)
	defer cancel()
	list, err := n.client.MemberList(ctx)
	if err != nil {
		return n.unanswered(err)
	}
	at := slices.IndexFunc(list.Members, func(m *pb.Member) bool { return m.ID == n.id })
	if at < 0 {
		return stage{}, fmt.Errorf("member %x was removed from the cluster", n.id)
	}
	one := list.Members[at]
	if one.Name == "" {
		return stage{what: n.name + " has not started yet"}, nil
	}
	cluster := n.status(ctx, n.client.Endpoints())
	if cluster == nil {
		return stage{what: "the cluster did not report its Raft index"}, nil
	}
	own := n.status(ctx, one.ClientURLs)
	if own == nil {
		return stage{what: n.name + " has started, but does not serve clients yet", figures: n.sent(ctx, list.Members, cluster)}, nil
	}
	if own.RaftAppliedIndex*100 < cluster.RaftIndex*readyPercent {
		return stage{what: n.name + " is catching up", figures: fmt.Sprintf(": it has applied %s of %s log entries", humanize.Comma(int64(own.RaftAppliedIndex)), humanize.Comma(int64(cluster.RaftIndex)))}, nil
	}
	if !one.IsLearner {
		return stage{ready: true, what: fmt.Sprintf("Member %16x is ready, and votes", n.id)}, nil
	}
	if n.promote {
		return n.promoted(ctx)
	}
	return stage{ready: true, what: fmt.Sprintf("Member %16x is ready: `%s member promote %x` lets it vote", n.id, n.app.name, n.id)}, nil
}

// unanswered is a stage where the cluster can't say anything just now. Where it refuses to, the wait is over.
func (n *newcomer) unanswered(err error) (stage, error) {
	code := status.Code(err)
	var known rpctypes.EtcdError // has its code elsewhere
	if errors.As(err, &known) {
		code = known.Code()
	}
	if code == codes.Unavailable || tookTooLong(err) {
		return stage{what: "the cluster is not responding: " + err.Error()}, nil
	}
	return stage{}, err
}

// status asks one of these URLs how the member there is; nil: none answers.
func (n *newcomer) status(ctx context.Context, urls []string) *clientv3.StatusResponse {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	for _, u := range urls {
		if s, err := n.client.Status(ctx, u); err == nil {
			return s
		}
	}
	return nil
}

// promoted lets the member vote. Where the cluster does not want that yet, it is asked again later.
func (n *newcomer) promoted(ctx context.Context) (stage, error) {
	r, err := n.client.MemberPromote(ctx, n.id)
	switch {
	case err == nil:
		return stage{ready: true, what: fmt.Sprintf("Member %16x promoted in cluster %16x", n.id, r.Header.ClusterId)}, nil
	case errors.Is(err, rpctypes.ErrMemberLearnerNotReady), errors.Is(err, rpctypes.ErrUnhealthy), errors.Is(err, rpctypes.ErrMemberNotLearner):
		return stage{what: n.name + " is not promoted yet: " + err.Error()}, nil
	}
	return n.unanswered(err)
}

// sent says how much the leader has sent to the member, as its metrics have it. While a member receives a snapshot there is no other sign of how far it is. Nothing where the metrics
// can't be had.
func (n *newcomer) sent(ctx context.Context, members []*pb.Member, cluster *clientv3.StatusResponse) string {
	at := slices.IndexFunc(members, func(m *pb.Member) bool { return m.ID == cluster.Leader })
	if at < 0 || len(members[at].ClientURLs) == 0 {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, members[at].ClientURLs[0]+"/metrics", nil)
	if err != nil {
		return ""
	}
	door := &http.Transport{TLSClientConfig: n.config.TLS}
	defer door.CloseIdleConnections()
	answer, err := (&http.Client{Transport: door}).Do(request)
	if err != nil {
		return ""
	}
	defer answer.Body.Close()
	for lines := bufio.NewScanner(answer.Body); lines.Scan(); {
		if text, ok := strings.CutPrefix(lines.Text(), fmt.Sprintf(`etcd_network_peer_sent_bytes_total{To="%x"} `, n.id)); ok {
			if bytes, err := strconv.ParseFloat(text, 64); err == nil {
				return fmt.Sprintf(": it was sent %s, and the cluster stores %s", humanize.Bytes(uint64(bytes)), humanize.Bytes(uint64(cluster.DbSizeInUse)))
			}
		}
	}
	return ""
}
