package access_test

import (
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"

	"github.com/detcd/detcd/linearizability/access"
	"github.com/detcd/detcd/linearizability/logtest"
	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/watches"
)

var (
	root = model.Caller{User: "root", Revision: 7}
	ann  = model.Caller{User: "ann", Revision: 7}
)

// story is a log in which ann may read the keys under a/ and e/ from entry 7 on, no more those under a/ from 8 on, and has another password from 9 on.
func story() *observed.CommittedLog {
	reads := func(key, end string) *pb.InternalRaftRequest {
		return &pb.InternalRaftRequest{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: "reader",
			Perm: &authpb.Permission{PermType: authpb.Permission_READ, Key: []byte(key), RangeEnd: []byte(end)}}}
	}
	by := &pb.RequestHeader{Username: root.User, AuthRevision: root.Revision}
	var log []observed.Applied
	for i, r := range []*pb.InternalRaftRequest{
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root", HashedPassword: "x"}},
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		{AuthUserAdd: &pb.AuthUserAddRequest{Name: "ann", HashedPassword: "x"}},
		{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "reader"}},
		reads("a/", "a0"),
		{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "ann", Role: "reader"}},
		{AuthEnable: &pb.AuthEnableRequest{}},
		{Header: by, AuthRoleRevokePermission: &pb.AuthRoleRevokePermissionRequest{Role: "reader", Key: []byte("a/"), RangeEnd: []byte("a0")}},
		{Header: by, AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{Name: "ann", HashedPassword: "y"}},
	} {
		log = append(log, observed.Applied{Index: uint64(i + 1), Request: r})
	}
	return observed.NewCommittedLog(log, logtest.ApplyTime)
}

func never(model.Caller, int64) bool { return false }

const (
	does    = "everybody may do what the permissions say, and nothing else"
	watched = "a watch tells nobody what it may not see"
	ended   = "a watch ends as its client may not have it any more"
	stands  = "an observer's stream ends as its client may not have it any more"
)

func TestCallsAreCheckedByAStateOfTheirTime(t *testing.T) {
	get := &pb.RangeRequest{Key: []byte("a/1"), RangeEnd: []byte("a/9")}
	for _, c := range []struct {
		name string
		call access.Call
		want string
	}{
		{"nobody, before it is on", access.Call{Request: get, From: 6, To: 6}, ""},
		{"nobody", access.Call{Request: get, From: 7, To: 7}, does},
		{"nobody, who is told so", access.Call{Request: get, From: 7, To: 7, Err: rpctypes.ErrGRPCUserEmpty}, ""},
		{"who may", access.Call{Caller: ann, Request: get, From: 7, To: 7}, ""},
		{"who may, and is refused", access.Call{Caller: ann, Request: get, From: 7, To: 7, Err: rpctypes.ErrGRPCPermissionDenied}, does},
		{"who may no more", access.Call{Caller: ann, Request: get, From: 8, To: 8}, does},
		{"who may no more, and is told so", access.Call{Caller: ann, Request: get, From: 8, To: 8, Err: rpctypes.ErrGRPCPermissionDenied}, ""},
		{"as the right goes", access.Call{Caller: ann, Request: get, From: 7, To: 8}, ""},
		{"as the right goes, and is refused", access.Call{Caller: ann, Request: get, From: 7, To: 8, Err: rpctypes.ErrGRPCPermissionDenied}, ""},
		{"a void token", access.Call{Caller: ann, Request: &pb.StatusRequest{}, From: 9, To: 9}, does},
		{"a void token, and is told so", access.Call{Caller: ann, Request: get, From: 9, To: 9, Err: rpctypes.ErrGRPCInvalidAuthToken}, ""},
		{"a good token that is refused", access.Call{Caller: ann, Request: get, From: 8, To: 8, Err: rpctypes.ErrGRPCInvalidAuthToken}, does},
		{"beyond the range", access.Call{Caller: ann, Request: &pb.RangeRequest{Key: []byte("a/1"), RangeEnd: []byte{0}}, From: 7, To: 7}, does},
		{"an election's leader", access.Call{Caller: ann, Request: &v3electionpb.LeaderRequest{Name: []byte("a/1")}, From: 7, To: 7}, ""},
		{"another election's leader", access.Call{Caller: ann, Request: &v3electionpb.LeaderRequest{Name: []byte("e")}, From: 7, To: 7}, does},
		{"root's business", access.Call{Caller: ann, Request: &pb.MoveLeaderRequest{}, From: 7, To: 7}, does},
		{"root", access.Call{Caller: root, Request: &pb.MoveLeaderRequest{}, From: 9, To: 9}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.call.At = 20 * logtest.Second
			_, v := access.Check(access.Run{CommittedLog: story(), Calls: []*access.Call{&c.call}, TokenExpired: never})
			logtest.WantViolation(t, v, c.want)
		})
	}
}

// An observer's stream goes on until its client ends it, or has lost the right to it.
func TestWhatStandsAtTheEndIsAllowed(t *testing.T) {
	observe := &v3electionpb.LeaderRequest{Name: []byte("a/1")}
	for _, c := range []struct {
		by     model.Caller
		stands bool
		want   string
	}{{root, true, ""}, {ann, true, stands}, {ann, false, ""}, {model.Caller{}, true, stands}} {
		_, v := access.Check(access.Run{CommittedLog: story(), Calls: []*access.Call{{Caller: c.by, Request: observe, From: 7, StillOpen: c.stands}}, TokenExpired: never})
		logtest.WantViolation(t, v, c.want)
	}
}

func TestATokenMayHaveRunOut(t *testing.T) {
	c := access.Call{Caller: ann, Request: &pb.StatusRequest{}, From: 8, To: 8, At: 1, Err: rpctypes.ErrGRPCInvalidAuthToken}
	_, v := access.Check(access.Run{CommittedLog: story(), Calls: []*access.Call{&c}, TokenExpired: func(model.Caller, int64) bool { return true }})
	logtest.WantViolation(t, v, "")
	c.Caller.Revision, c.Err = 0, nil // it has, for certain
	_, v = access.Check(access.Run{CommittedLog: story(), Calls: []*access.Call{&c},
		TokenExpired: never})
	logtest.WantViolation(t, v, does)
}

func TestARefusalWithoutAPlaceHasItsState(t *testing.T) {
	refused := func(by model.Caller, err error) observed.History {
		return observed.History{{Caller: by, Call: 1, Return: 5000, Request: &pb.CompactionRequest{}, Outcome: observed.Rejected, Err: err}}
	}
	for _, c := range []struct {
		history observed.History
		want    string
	}{
		{refused(ann, rpctypes.ErrGRPCPermissionDenied), ""}, {refused(root, rpctypes.ErrGRPCPermissionDenied), does}, {refused(root, rpctypes.ErrGRPCInvalidAuthToken), does},
		{refused(model.Caller{}, rpctypes.ErrGRPCUserEmpty), ""}, {refused(root, rpctypes.ErrGRPCTimeout), ""},
	} {
		_, v := access.Check(access.Run{CommittedLog: story(), History: c.history,
			TokenExpired: never})
		logtest.WantViolation(t, v, c.want)
	}
}

func TestWatchesTellWhatTheirClientsMaySee(t *testing.T) {
	told := func(applied uint64, resp *pb.WatchResponse) watches.Received {
		return watches.Received{Response: resp, From: applied, Applied: applied}
	}
	created, event := &pb.WatchResponse{Created: true}, &pb.WatchResponse{Events: []*mvccpb.Event{{}}}
	forbidden := &pb.WatchResponse{Canceled: true, CancelReason: rpctypes.ErrGRPCPermissionDenied.Error()}
	for _, c := range []struct {
		name string
		live bool
		told []watches.Received
		want string
	}{
		{"while it may", false, []watches.Received{told(7, created), told(7, event)}, ""},
		{"after that", false, []watches.Received{told(7, created), told(8, event)}, watched},
		{"begun after that", false, []watches.Received{told(8, created)}, watched},
		{"it ends", true, []watches.Received{told(7, created), told(8, forbidden)}, ""},
		{"it ends too early", true, []watches.Received{told(7, created), told(7, forbidden)},
			watched},
		{"it does not end", true, []watches.Received{told(7, created)}, ended},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := &watches.Record{Caller: ann, Request: &pb.WatchCreateRequest{Key: []byte("a/1")}, Responses: c.told, Live: c.live}
			_, v := access.Check(access.Run{CommittedLog: story(), Watches: []*watches.Record{w}, TokenExpired: never})
			logtest.WantViolation(t, v, c.want)
		})
	}
}

// Setting the same password ends a watch only if its member may never have accepted the token.
func TestAWatchOutlastsOnlyAnAcceptedToken(t *testing.T) {
	// Authentication is enabled by entry 7, and entry 8 sets ann's same password.
	log := append(story().Log()[:7:7], observed.Applied{Index: 8,
		Request: &pb.InternalRaftRequest{
			Header: &pb.RequestHeader{Username: root.User, AuthRevision: root.Revision},
			AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{
				Name: "ann", HashedPassword: "x"},
		}})
	type told = []watches.Received
	at := func(applied uint64, resp *pb.WatchResponse) watches.Received {
		return watches.Received{Response: resp, From: applied, Applied: applied}
	}
	created, event := &pb.WatchResponse{Created: true}, &pb.WatchResponse{Events: []*mvccpb.Event{{}}}
	progress := &pb.WatchResponse{}
	invalid := &pb.WatchResponse{
		Canceled: true, CancelReason: rpctypes.ErrGRPCInvalidAuthToken.Error()}
	for _, c := range []struct {
		name         string
		watch, other told // on one stream
		want         string
	}{
		{"never accepted", told{at(6, created), at(6, event), at(8, invalid)}, nil, ""},
		{"perhaps never accepted",
			told{{Response: created, From: 6, Applied: 7}, at(8, invalid)}, nil, ""},
		{"accepted silently", told{at(6, created), at(8, event)}, nil, ""},
		{"still valid", told{at(6, created), at(7, invalid)}, nil, watched},
		{"accepted at creation", told{at(7, created), at(8, invalid)}, nil, watched},
		{"accepted for an event", told{at(6, created), at(7, event), at(8, invalid)}, nil, watched},
		{"accepted for progress", told{at(6, created), at(7, progress), at(8, invalid)}, nil, watched},
		{"accepted for another watch",
			told{at(6, created), at(8, invalid)}, told{at(7, created)}, watched},
	} {
		t.Run(c.name, func(t *testing.T) {
			run := access.Run{
				CommittedLog: observed.NewCommittedLog(log, logtest.ApplyTime),
				TokenExpired: never,
			}
			stream := new(watches.Stream)
			for _, responses := range []told{c.watch, c.other} {
				run.Watches = append(run.Watches, &watches.Record{Caller: ann, Stream: stream,
					Request: &pb.WatchCreateRequest{Key: []byte("a/1")}, Responses: responses})
			}
			_, v := access.Check(run)
			logtest.WantViolation(t, v, c.want)
		})
	}
}

func TestTallyCountsWhatWasAllowedAndRefused(t *testing.T) {
	calls := []*access.Call{
		{Request: &pb.StatusRequest{}, From: 6, To: 6, At: 1}, // it is off
		{Caller: ann, Request: &pb.StatusRequest{}, From: 7, To: 7, At: 1},
		{Request: &pb.StatusRequest{}, From: 7, To: 7, At: 1, Err: rpctypes.ErrGRPCUserEmpty},
		{Caller: ann, Request: &pb.StatusRequest{}, From: 7, To: 7},
	}
	got, v := access.Check(access.Run{CommittedLog: story(), Calls: calls, TokenExpired: never})
	logtest.WantViolation(t, v, "")
	if got.String() != "Status 1/1" {
		t.Errorf("counted: %v", got)
	}
}
