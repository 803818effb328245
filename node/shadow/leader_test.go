package shadow

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// These tests script what the simulator's source, which is a detcd, never does.

// rig is a Leader with a real state machine, and an etcd whose watches bring nothing.
type rig struct {
	*Leader
	t       *testing.T
	machine *statemachine.Machine
	now     port.Instant
	turns   []func()

	head, keys int64
	version    string
	// listed says that the source lists the alarm, and holds that it refuses writes for it.
	listed, holds bool
	// down says that all endpoints refuse connections. foreign ones lead to another cluster.
	down    bool
	foreign []string
	// asked is called after each answer is made.
	asked     func(request proto.Message)
	snapshots int
	// gone endpoints neither answer nor refuse. differing ones have one more key.
	gone, differing []string
	// probeErrors are the results of CheckProbe, by endpoint.
	probeErrors map[string]error
	// draining says that streams stay open although the source is down.
	draining     bool
	feeds        []*idleFeed
	auth         bool
	alarms       []string // beside the promotion's
	added        []*pb.Member
	entries      int // in the source's Raft log, except AuthStatus
	authRevision uint64
	// leaderless says that only Status is served. unhashed endpoints fail in a comparison.
	leaderless bool
	unhashed   []string
	// refusal answers every request. snapshot is the source's database; nil: fetching it fails.
	refusal  error
	snapshot []byte
	dbSize   int64
	// leases maps the source's leases to their TTLs.
	leases map[int64]int64
	// hashes are the results of HashKV, by endpoint. hanging endpoints never return one.
	hashes  map[string]uint32
	hanging []string
}

const sourceID = 7

// newRig begins in the phase Copying. Each endpoint is a voter, but for "learner" and "removed".
func newRig(t *testing.T, endpoints ...string) *rig {
	return newRigAt(t, format.FileNames, endpoints...)
}

func newRigAt(t *testing.T, version format.Version, endpoints ...string) *rig {
	r := &rig{t: t, machine: statemachine.New(), head: 1, version: "3.7.3",
		asked: func(proto.Message) {}}
	r.machine.Apply(1, 2, &logentry.Proposal{Origin: origin(1), Raise: version}, false)
	r.must(logentry.Follow{Kind: logentry.FollowBegin})
	r.Leader = NewLeader(
		Options{Endpoints: endpoints, PollInterval: time.Second, Compare: time.Hour,
			PieceBytes: 99},
		Host{Source: r, Lane: r, Logger: r, View: r.machine.Published,
			Now: func() port.Instant { return r.now }, UnixMs: func() int64 { return 0 },
			TokenKey: func() string { return "key" },
			Acquire: func() *statemachine.View {
				r.machine.Published().Acquire()
				return r.machine.Published()
			},
			Propose: func(f *logentry.Follow, done func(error)) {
				r.later(func() { done(r.apply(f)) })
			}})
	r.Fence = r.fence
	return r
}

// following ends the copy, and lets the leader settle.
func (r *rig) following() *rig {
	r.must(logentry.Follow{Kind: logentry.FollowUsers,
		Auth: logentry.ImportedAuth{Revision: 1}})
	r.pass(time.Minute)
	r.want(logentry.Shadowing)
	return r
}

// frozen carries a promotion as far as the source's stop.
func (r *rig) frozen() *rig {
	r.following().must(logentry.Follow{Kind: logentry.FollowPromote})
	r.pass(time.Minute)
	r.want(logentry.Frozen)
	return r
}

func origin(n uint64) logentry.Origin {
	return logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: n}
}

func (r *rig) apply(f *logentry.Follow) error {
	index, _ := r.machine.Applied()
	request := f.Request()
	statemachine.MemberCaller.Sign(request)
	batch := logentry.NewBatch(origin(index+1), []*pb.InternalRaftRequest{request})
	results, _ := r.machine.Apply(index+1, 2, batch, true)
	r.machine.Publish()
	return results[0].Err
}

func (r *rig) must(f logentry.Follow) {
	r.t.Helper()
	if err := r.apply(&f); err != nil {
		r.t.Fatalf("%v: %v", &f, err)
	}
}

func (r *rig) want(phase logentry.Phase) {
	r.t.Helper()
	if f := r.state(); f.Phase != phase {
		r.t.Fatalf("the shadow is not %v: %+v", phase, f)
	}
}

func (r *rig) later(f func()) { r.turns = append(r.turns, f) }

func (r *rig) pass(d time.Duration) {
	for end := r.now.Add(d); r.now < end; r.now = r.now.Add(100 * time.Millisecond) {
		for _, f := range r.feeds {
			if r.down && !r.draining {
				f.Close()
			}
		}
		for r.Tick(); len(r.turns) > 0; r.turns = r.turns[1:] {
			r.turns[0]()
		}
	}
}

func (r *rig) Log(port.Level, string, ...any) {}
func (*rig) Muted() bool                      { return false }

func (r *rig) Run(work, done func()) {
	r.later(work)
	r.later(done)
}

func (r *rig) Ask(endpoint string, request proto.Message, done func(proto.Message, error)) {
	if _, hash := request.(*pb.HashKVRequest); hash && slices.Contains(r.hanging, endpoint) {
		return
	}
	r.later(func() {
		m, err := r.answer(endpoint, request)
		r.asked(request)
		done(m, err)
	})
}

func (r *rig) CheckProbe(endpoint string, done func(error)) {
	r.later(func() { done(r.probeErrors[endpoint]) })
}

func (r *rig) answer(endpoint string, request proto.Message) (proto.Message, error) {
	if _, status := request.(*pb.StatusRequest); endpoint == "learner" && !status {
		return nil, rpctypes.ErrGRPCNotSupportedForLearner
	}
	if r.down || slices.Contains(r.gone, endpoint) {
		return nil, errors.New("connection refused")
	}
	if _, status := request.(*pb.StatusRequest); r.leaderless && !status {
		return nil, rpctypes.ErrGRPCNoLeader
	}
	if r.refusal != nil {
		return nil, r.refusal
	}
	q, _ := request.(*pb.RangeRequest)
	if q.GetRangeEnd() != nil && slices.Contains(r.unhashed, endpoint) {
		return nil, rpctypes.ErrGRPCTimeout
	}
	h := &pb.ResponseHeader{ClusterId: sourceID, Revision: r.head,
		MemberId: uint64(1 + slices.Index(r.Endpoints, endpoint))}
	if slices.Contains(r.foreign, endpoint) {
		h.ClusterId++
	}
	switch q := request.(type) {
	case *pb.StatusRequest:
		alarms := slices.Clone(r.alarms)
		if r.listed {
			alarms = append(alarms, "alarm:CORRUPT ")
		}
		return &pb.StatusResponse{Header: h, Leader: 1, Version: r.version, Errors: alarms,
			IsLearner: endpoint == "learner", DbSize: r.dbSize}, nil
	case *pb.MemberListRequest:
		members := slices.Clone(r.added)
		for i, e := range r.Endpoints {
			if e != "removed" {
				members = append(members, &pb.Member{ID: uint64(i + 1), IsLearner: e == "learner"})
			}
		}
		return &pb.MemberListResponse{Header: h, Members: members}, nil
	case *pb.LeaseLeasesRequest:
		list := &pb.LeaseLeasesResponse{Header: h}
		for _, id := range slices.Sorted(maps.Keys(r.leases)) {
			list.Leases = append(list.Leases, &pb.LeaseStatus{ID: id})
		}
		return list, nil
	case *pb.LeaseTimeToLiveRequest:
		return &pb.LeaseTimeToLiveResponse{Header: h, GrantedTTL: r.leases[q.GetID()]}, nil
	case *pb.HashKVRequest:
		return &pb.HashKVResponse{Header: h, Hash: r.hashes[endpoint]}, nil
	case *pb.AuthenticateRequest:
		if r.auth {
			return nil, rpctypes.ErrGRPCAuthFailed
		}
		return nil, rpctypes.ErrGRPCAuthNotEnabled
	case *pb.AuthStatusRequest:
		if !versionAtLeast(r.version, 5, 0) {
			r.t.Errorf("AuthStatus crashes etcd %s", r.version)
		}
		return &pb.AuthStatusResponse{Header: h, Enabled: r.auth, AuthRevision: r.authRevision}, nil
	case *pb.LeaseRevokeRequest:
		r.entries++
		if r.holds {
			return nil, rpctypes.ErrGRPCCorrupt
		}
		return nil, rpctypes.ErrGRPCLeaseNotFound
	case *pb.AlarmRequest:
		r.entries++
		return r.answerAlarm(q, h), nil
	}
	if slices.Contains(r.differing, endpoint) {
		return &pb.RangeResponse{Header: h, Count: r.keys + 1}, nil
	}
	return &pb.RangeResponse{Header: h, Count: r.keys}, nil
}

// answerAlarm is etcd 3.4's: without a header, and an alarm that is listed is not raised again.
func (r *rig) answerAlarm(q *pb.AlarmRequest, h *pb.ResponseHeader) *pb.AlarmResponse {
	up := q.GetAction() == pb.AlarmRequest_ACTIVATE
	switch {
	case h.GetClusterId() != sourceID && q.GetAction() != pb.AlarmRequest_GET:
		r.t.Errorf("another cluster is asked for %v", q)
	case h.GetClusterId() != sourceID:
	case q.GetAction() != pb.AlarmRequest_GET && up != r.listed:
		r.listed, r.holds = up, up
	case r.listed:
		return &pb.AlarmResponse{Alarms: []*pb.AlarmMember{{Alarm: pb.AlarmType_CORRUPT}}}
	}
	return &pb.AlarmResponse{}
}

func (r *rig) Probe(endpoint string, done func(bool)) {
	r.later(func() { done(r.down && !slices.Contains(r.gone, endpoint)) })
}

func (r *rig) Snapshot(_ string, done func(port.SourceFile, error)) {
	r.snapshots++
	if r.snapshot != nil {
		r.later(func() { done(memoryFile{bytes.NewReader(r.snapshot)}, nil) })
		return
	}
	r.later(func() { done(nil, errors.New("no space left on device")) })
}

func (r *rig) Watch(string, int64) port.Feed {
	f := &idleFeed{rig: r}
	r.feeds = append(r.feeds, f)
	return f
}

type idleFeed struct {
	*rig
	waiting func([]*pb.WatchResponse, error)
}

func (f *idleFeed) Next(done func([]*pb.WatchResponse, error)) { f.waiting = done }

func (f *idleFeed) Close() {
	if done := f.waiting; done != nil {
		f.waiting = nil
		f.later(func() { done(nil, errors.New("closed")) })
	}
}

func TestLeader_ACopyThatFailsDoesNotKeepTheSourceBusy(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	r := newRig(t, "a")
	r.pass(time.Hour)
	if trouble := r.state().LastError; r.snapshots > 30 || r.snapshots < 10 ||
		!strings.Contains(trouble, "no space") {
		t.Errorf("%d snapshots in an hour, and the trouble is %q", r.snapshots, trouble)
	}
}

func TestLeader_WhatTheStateRefusesForGoodIsTrouble(t *testing.T) {
	r := newRig(t, "a").following()
	odd := &authpb.Role{Name: []byte("odd"), KeyPermission: []*authpb.Permission{{PermType: 9}}}
	var got error
	r.proposeUsers(r.state().Step,
		logentry.ImportedAuth{Revision: 2, Roles: []*authpb.Role{odd}},
		func(err error) { got = err })
	if r.pass(time.Second); got == nil || !strings.Contains(got.Error(), "role odd") {
		t.Errorf("the round ends with %v", got)
	}
}

func TestLeader_AShadowThatStopsLiftsItsAlarm(t *testing.T) {
	for name, fault := range map[string]func(*rig){
		"other clusters have taken some ports": func(r *rig) { r.foreign = []string{"a", "b"} },
		"the source has lost its revision":     func(r *rig) { r.head = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "a", "b", "c").frozen()
			fault(r)
			r.pass(time.Minute)
			if r.want(logentry.Shadowing); r.listed || r.state().Stopped == "" {
				t.Errorf("the alarm is up: %v, and the shadow is at %+v", r.listed, r.state())
			}
		})
	}
}

func TestLeader_NoAlarmIsLeftWhereTheSourceIsNoMore(t *testing.T) {
	r := newRig(t, "a", "b").frozen()
	r.foreign = r.Endpoints
	r.pass(time.Minute)
	r.want(logentry.Shadowing)
}

func TestLeader_ASecondPromotionWaitsForAShadowThatLags(t *testing.T) {
	r := newRig(t, "a").frozen()
	r.must(logentry.Follow{Kind: logentry.FollowAbort})
	r.pass(time.Minute)
	r.head = 1000
	r.must(logentry.Follow{Kind: logentry.FollowPromote})
	if r.pass(time.Minute); r.listed {
		t.Error("the source is frozen, and the shadow lacks 999 revisions")
	}
}

func TestLeader_AnEmptyShadowIsComparedToo(t *testing.T) {
	r := newRig(t, "a")
	r.keys = 1
	if f := r.following().state(); f.Equal != 0 || !strings.Contains(f.Stopped, "has 1 keys") {
		t.Errorf("the source has a key, and the shadow is at %+v", f)
	}
}

func TestLeader_TakesNoCompactedRevisionOfAnOldEtcd(t *testing.T) {
	for version, stops := range map[string]bool{
		"3.4.33": true, "3.4.34": false, "3.5.15": true, "3.5.16": false, "3.7.3": false,
	} {
		r := newRig(t, "a").following()
		r.version, r.head, r.compacted = version, 2, 2
		r.closeWatch()
		if r.pass(time.Second); (r.state().Stopped != "") != stops {
			t.Errorf("with etcd %s the shadow is at %+v", version, r.state())
		}
	}
}
