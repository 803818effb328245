package server

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/netio/apiserver"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
)

// diagnosticsElectionTimeouts is how many election timeouts a start may take before the member
// assumes an outage. A normal election takes up to two.
const diagnosticsElectionTimeouts = 3

// awaitJoined waits until the member has joined its cluster, and returns false if the server closes
// first. If no leader appears, it opens the client listeners for diagnostics meanwhile.
func (s *instance) awaitJoined() bool {
	ticker := time.NewTicker(diagnosticsElectionTimeouts * s.config.ElectionTimeout)
	defer ticker.Stop()
	for {
		select {
		case <-s.joined:
			return true
		case <-s.ctx.Done():
			return false
		case <-ticker.C:
		}
		if s.driver.Status().Leader != 0 {
			continue
		}
		ticker.Stop()
		s.apiServer.HoldClients()
		for i := range s.listeners {
			// An in-process caller bypasses admit, so it must wait.
			if s.listeners[i].traffic != apiserver.Metrics && !s.listeners[i].inProcess() {
				s.accept(&s.listeners[i])
			}
		}
		s.log.Info("no leader yet; client URLs serve only diagnostics until the member has joined")
	}
}

// awaitAuth implements Options.HoldUntilAuth. It returns false if the server closes first.
func (s *instance) awaitAuth() bool {
	if !s.options.HoldUntilAuth {
		return true
	}
	for i := range s.listeners {
		if s.listeners[i].inProcess() {
			s.accept(&s.listeners[i])
		}
	}
	return s.await(func(v *statemachine.View) bool {
		enabled, _ := v.Auth()
		return enabled
	})
}

// admit implements call.Admitter.Admit. Until the member is ready, it allows only calls that report
// a status. The admitter still authenticates those.
func (s *instance) admit(method string) error {
	if s.serving.Load() {
		return nil
	}
	switch method {
	case pb.Maintenance_Status_FullMethodName, pb.Cluster_MemberList_FullMethodName,
		inspectpb.Inspect_Activity_FullMethodName, inspectpb.Inspect_Report_FullMethodName:
	default:
		return inspectpb.ErrStarting
	}
	status := s.driver.Status()
	if status.Awaited != "" {
		return inspectpb.ErrAwaiting(status.Awaited)
	}
	v := s.driver.View()
	defer v.Release()
	if status.Failed != nil || status.Applied < status.Committed || !s.canAuthenticate(v) {
		return inspectpb.ErrStarting
	}
	return nil
}

// canAuthenticate reports whether callers may be checked against v, which no quorum has confirmed.
func (s *instance) canAuthenticate(v *statemachine.View) bool {
	self, _ := v.Member(uint64(s.self))
	if len(self.ClientURLs) == 0 || v.ClusterVersion() == "" {
		return false // the member never joined: its state is empty or incomplete
	}
	if enabled, _ := v.Auth(); enabled {
		// Anyone who has the backup can sign tokens with a restored key.
		return !v.HasRestoredTokenKey()
	}
	// Once root exists, the next entry may have enabled authentication. Its commit index need not
	// have reached this member's WAL.
	_, hasRoot := v.UserRoles("root")
	return !hasRoot && !s.options.ExpectsAuth && !s.options.HoldUntilAuth
}
