package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
)

// check is a liveness or readiness check.
type check struct {
	name string
	run  func(context.Context) error
}

func newCheckMetrics() (*prometheus.GaugeVec, *prometheus.CounterVec) {
	return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "etcd_server_healthcheck", Help: "The result of each kind of healthcheck."}, []string{"type", "name"}),
		prometheus.NewCounterVec(prometheus.CounterOpts{Name: "etcd_server_healthchecks_total", Help: "The total number of each kind of healthcheck."}, []string{"type", "name", "status"})
}

// handleHealth serves /health, /livez and /readyz. Each check of the last two also has its own
// path.
func (s *Server) handleHealth(mux *http.ServeMux) {
	mux.HandleFunc("/health", s.serveHealth)
	s.handleChecks(mux, "livez", []check{{"serializable_read", s.checkLocalRead}})
	s.handleChecks(mux, "readyz", []check{
		{"data_corruption", s.checkCorruption},
		{"serializable_read", s.checkLocalRead},
		{"linearizable_read", s.checkReady},
		{"non_learner", s.checkLearner},
	})
}

func (s *Server) handleChecks(mux *http.ServeMux, kind string, checks []check) {
	mux.HandleFunc("/"+kind, func(w http.ResponseWriter, r *http.Request) {
		excluded := r.URL.Query()["exclude"]
		s.serveChecks(w, r, kind, slices.DeleteFunc(slices.Clone(checks), func(c check) bool { return slices.Contains(excluded, c.name) }))
	})
	for _, c := range checks {
		mux.HandleFunc("/"+kind+"/"+c.name, func(w http.ResponseWriter, r *http.Request) { s.serveChecks(w, r, kind, []check{c}) })
	}
}

// serveChecks runs the checks. The response lists them if one fails, or with ?verbose.
func (s *Server) serveChecks(w http.ResponseWriter, r *http.Request, kind string, checks []check) {
	if !allowMethods(w, r, http.MethodGet, http.MethodHead) {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.config.HealthTimeout)
	defer cancel()
	var report strings.Builder
	failed := false
	for _, c := range checks {
		value, outcome := 1.0, "success"
		if err := c.run(ctx); err != nil {
			failed, value, outcome = true, 0, "error"
			fmt.Fprintf(&report, "[-]%s failed: %v\n", c.name, err)
		} else {
			fmt.Fprintf(&report, "[+]%s ok\n", c.name)
		}
		s.checks.WithLabelValues(kind, c.name).Set(value)
		s.checkTotal.WithLabelValues(kind, c.name, outcome).Inc()
	}
	if failed {
		s.log.Warn("Health check error", zap.String("path", r.URL.Path), zap.String("reason", report.String()))
		http.Error(w, report.String(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if _, verbose := r.URL.Query()["verbose"]; verbose {
		fmt.Fprint(w, report.String())
	}
	fmt.Fprint(w, "ok\n")
}

// withStartupStatus responds for a member that is still starting: it is live but not ready, and
// reports its phase.
func (s *Server) withStartupStatus(next http.Handler) http.Handler {
	if s.config.Starting == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		phase := s.config.Starting()
		switch path := r.URL.Path; {
		case phase == "":
			next.ServeHTTP(w, r)
		case path == "/livez" || strings.HasPrefix(path, "/livez/"):
			_, _ = fmt.Fprint(w, "ok\n")
		case path == "/readyz" || strings.HasPrefix(path, "/readyz/"):
			http.Error(w, "[-]started failed: "+phase, http.StatusServiceUnavailable)
		case path == "/health":
			body, _ := encodeJSON(healthBody{Health: "false", Reason: phase}) // strings: it can't fail
			http.Error(w, string(body), http.StatusServiceUnavailable)
		default:
			http.Error(w, phase, http.StatusServiceUnavailable)
		}
	})
}

// healthBody is the body of /health.
type healthBody struct {
	Health string `json:"health"`
	Reason string `json:"reason"`
}

func (s *Server) serveHealth(w http.ResponseWriter, r *http.Request) {
	if !allowMethods(w, r, http.MethodGet, http.MethodHead) {
		return
	}
	query := r.URL.Query()
	reason := s.unhealthyReason(r.Context(), query.Get("serializable") == "true", query["exclude"])
	h := healthBody{Health: "true", Reason: reason}
	if reason != "" {
		h.Health = "false"
	}
	body, _ := encodeJSON(h) // strings: it can't fail
	if reason != "" {
		s.unhealthy.Add(1)
		s.log.Warn("/health error", zap.ByteString("output", body), zap.Int("status-code", http.StatusServiceUnavailable))
		http.Error(w, string(body), http.StatusServiceUnavailable)
		return
	}
	s.healthy.Add(1)
	_, _ = w.Write(body)
}

// unhealthyReason returns the reason for /health, or "" if healthy. With serializable, it checks
// only this member.
func (s *Server) unhealthyReason(ctx context.Context, serializable bool, excluded []string) string {
	view := s.member.AcquireView()
	alarms := view.Alarms()
	view.Release()
	for _, a := range alarms {
		if s.alarmApplies(a) && !slices.Contains(excluded, a.GetAlarm().String()) {
			return "ALARM " + a.GetAlarm().String()
		}
	}
	if corrupt := pb.AlarmType_CORRUPT.String(); s.member.Status().Corrupt && !slices.Contains(excluded, corrupt) {
		return "ALARM " + corrupt
	}
	localErr := s.checkLocalRead(ctx)
	if localErr != nil {
		return fmt.Sprintf("RANGE ERROR:%s", localErr)
	}
	if serializable {
		return ""
	}
	status := s.member.Status()
	if status.Awaited != "" {
		return "RAFT NO LEADER: " + status.Awaited
	}
	if status.Leader == 0 && !status.ExpectsLeader { // else the read waits for one, as in etcd
		return "RAFT NO LEADER"
	}
	if !s.ready.Load() {
		return "NOT READY"
	}
	ctx, cancel := context.WithTimeout(ctx, s.config.HealthTimeout)
	defer cancel()
	if err := s.checkRead(ctx); err != nil {
		return fmt.Sprintf("RANGE ERROR:%s", err)
	}
	return ""
}

// alarmApplies reports whether an alarm affects this member. Another member's CORRUPT alarm does
// not.
func (s *Server) alarmApplies(a *pb.AlarmMember) bool {
	return a.GetAlarm() != pb.AlarmType_CORRUPT || a.GetMemberID() == 0 || a.GetMemberID() == uint64(s.member.Status().ID)
}

// checkLocalRead checks that the event loop ticks and a view can be read. It ignores the member's
// health status, as a restart fixes none of its causes.
func (s *Server) checkLocalRead(context.Context) error {
	if s.config.Stuck != nil {
		err := s.config.Stuck()
		if err != nil {
			return err
		}
	}
	s.member.AcquireView().Release()
	return nil
}

// errNotReady means that the member has not published its attributes, or does not know the cluster
// version.
var errNotReady = errors.New("the member does not serve clients until it has joined its cluster")

// notReadyError returns errNotReady, with the missing initial members or the apply progress.
func (s *Server) notReadyError() error {
	status := s.member.Status()
	if status.Awaited != "" {
		return fmt.Errorf("%w; it is %s", errNotReady, status.Awaited)
	}
	if status.Applied < status.Committed {
		return fmt.Errorf("%w; it has applied %d of %d Raft log entries", errNotReady, status.Applied, status.Committed)
	}
	return errNotReady
}

// checkHealthCause returns the cause if the member is unhealthy. For quorum loss, it begins with
// etcd's text.
func (s *Server) checkHealthCause() error {
	switch cause := s.member.Status().Health.Cause; cause {
	case node.Healthy:
		return nil
	case node.NoQuorum:
		return fmt.Errorf("%w (%s: %s)", rpctypes.ErrTimeout, cause, cause.Description())
	default:
		return fmt.Errorf("%s: %s", cause, cause.Description())
	}
}

// stallPollInterval is how often a probe checks whether a stalled WAL write has finished.
const stallPollInterval = 20 * time.Millisecond

// checkReady is checkRead once clients are served.
func (s *Server) checkReady(ctx context.Context) error {
	if !s.ready.Load() {
		return s.notReadyError()
	}
	return s.checkRead(ctx)
}

// checkRead checks that this member and a quorum can serve a read. The error is etcd's text without
// the code, as people and monitors read it. A timeout of this server or of the member gives the
// same error.
//
// An unhealthy member fails at once, unless no other is better. A healthy status does not replace
// the read: it detects quorum loss 1.5 election timeouts later than etcd's probe, and a shadow's
// read also needs the source.
func (s *Server) checkRead(ctx context.Context) error {
	if s.config.FilesMissing != nil {
		if err := s.config.FilesMissing(); err != nil {
			return err
		}
	}
	if s.member.Status().Health.Wait != 0 {
		if err := s.checkHealthCause(); err != nil {
			return err
		}
	}
	// The read does not touch the disk. etcd's waits for the WAL write in flight, so that it passes
	// on a slow disk, and fails on a hung one.
	for s.member.Status().Health.Cause == node.WALStalled && ctx.Err() == nil {
		time.Sleep(stallPollInterval)
	}
	if ctx.Err() != nil {
		return cmp.Or(s.checkHealthCause(), error(rpctypes.ErrTimeout))
	}
	result := s.member.Wait(ctx, call.Need{Kind: call.Linearize})
	if result.Err == nil {
		result.View.Release()
		return nil
	}
	err := rpctypes.Error(result.Err)
	if errors.Is(result.Err, context.DeadlineExceeded) {
		err = rpctypes.ErrTimeout
	}
	return cmp.Or(s.checkHealthCause(), err) // the cause may be known by now
}

func (s *Server) checkCorruption(context.Context) error {
	view := s.member.AcquireView()
	defer view.Release()
	if s.member.Status().Corrupt || slices.ContainsFunc(view.Alarms(), func(a *pb.AlarmMember) bool { return a.GetAlarm() == pb.AlarmType_CORRUPT && s.alarmApplies(a) }) {
		return fmt.Errorf("alarm activated: %s", pb.AlarmType_CORRUPT)
	}
	return nil
}

func (s *Server) checkLearner(context.Context) error {
	view := s.member.AcquireView()
	defer view.Release()
	if m, _ := view.Member(uint64(s.member.Status().ID)); m.Learner {
		return fmt.Errorf("not supported for learner")
	}
	return nil
}
