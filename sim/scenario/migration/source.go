package migration

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// A sourceBug is how the source violates etcd's guarantees in some runs. The shadow may then stop,
// but must hold no wrong data.
type sourceBug int

const (
	noBug            sourceBug = iota
	skipRevision               // a watch omits a revision
	repeatRevision             // a watch sends a revision twice
	wrongHash                  // HashKV is wrong on a majority
	revisionRollback           // the revision decreases
	otherCluster               // the endpoints lead to another cluster from some time on
)

// sourcePort implements port.Source for one process of the shadow.
type sourcePort struct {
	*pair
	member *cluster.Process
}

func (p *pair) endpoints() (all []string) {
	for _, s := range p.source.Replicas {
		all = append(all, "http://"+s.Name+".source:2379")
	}
	return all
}

func (s sourcePort) replica(endpoint string) *cluster.Replica {
	return s.source.Replicas[slices.Index(s.endpoints(), endpoint)]
}

// inTurn calls f in a turn of the process, if that still runs. It delivers events from outside both
// clusters.
func (s sourcePort) inTurn(f func()) {
	if replica := s.member.Replica; replica.Process == s.member {
		replica.Host.Do(0, world.Answer, f)
	}
}

// timeOutIfUnreachable reports whether the source is unreachable. If so, it calls done after a
// timeout.
func (s sourcePort) timeOutIfUnreachable(done func()) bool {
	if s.partitioned || s.sourceUnreachable {
		s.after(port.SourceTimeout, port.SourceTimeout, func() { s.inTurn(done) })
	}
	return s.partitioned || s.sourceUnreachable
}

// Ask implements port.Source.
func (s sourcePort) Ask(endpoint string, request proto.Message, done func(proto.Message, error)) {
	s.checkHarmless(request)
	if _, isTTL := request.(*pb.LeaseTimeToLiveRequest); isTTL {
		deliver := done
		done = func(m proto.Message, err error) {
			s.missedTTL = s.missedTTL || err != nil
			deliver(m, err)
		}
	}
	if s.timeOutIfUnreachable(func() { done(nil, errTimeout) }) {
		return
	}
	switch r := request.(type) {
	case *pb.RangeRequest:
		forward(s, endpoint, &call.Range, r, done)
	case *pb.StatusRequest:
		forward(s, endpoint, &call.Status, r, done)
	case *pb.MemberListRequest:
		forward(s, endpoint, &call.MemberList, r, done)
	case *pb.HashKVRequest:
		forward(s, endpoint, &call.HashKV, r, s.forwardHash(endpoint, r, done))
	case *pb.LeaseLeasesRequest:
		forward(s, endpoint, &call.LeaseLeases, r, done)
	case *pb.LeaseTimeToLiveRequest:
		forward(s, endpoint, &call.LeaseTimeToLive, r, done)
	case *pb.AuthStatusRequest:
		forward(s, endpoint, &call.AuthStatus, r, done)
	case *pb.AuthenticateRequest:
		forward(s, endpoint, &call.Authenticate, r, done)
	case *pb.LeaseRevokeRequest:
		forward(s, endpoint, &call.LeaseRevoke, r, done)
	case *pb.AlarmRequest:
		forward(s, endpoint, &call.Alarm, r, done)
	default:
		panic(fmt.Sprintf("sim: the port has no call for %T", request))
	}
}

func forward[Req, Resp any](s sourcePort, endpoint string, u *call.Unary[Req, Resp], r Req,
	done func(proto.Message, error)) {
	invoke(s.pair, s.replica(endpoint), u, r, func(resp Resp, err error) {
		var m proto.Message
		if err == nil {
			m, err = s.rewriteResponse(resp, endpoint == s.endpoints()[0])
		}
		s.inTurn(func() { done(m, err) })
	})
}

// rewriteResponse applies the source's bug and version to a response.
func (s sourcePort) rewriteResponse(resp any, isFirstMember bool) (proto.Message, error) {
	if r, ok := resp.(interface{ GetHeader() *pb.ResponseHeader }); ok {
		s.redirect(r.GetHeader())
	}
	switch a := resp.(type) {
	case call.RangeResponse:
		r := a.Response()
		s.redirect(r.GetHeader())
		if s.sourceBug == revisionRollback && s.following.Equal > 2 && s.rng.Permille(50) {
			s.bugTriggered = true
			r.Header.Revision = 1
		}
		return r, nil
	case *pb.HashKVResponse:
		if s.sourceBug == wrongHash && (!isFirstMember || len(s.source.Replicas) == 1) {
			s.bugTriggered = true
			a.Hash++
		}
	case *pb.StatusResponse:
		if s.obstructs(noSpaceAlarm) {
			a.Errors = append(a.Errors, "memberID:1 alarm:NOSPACE ")
		}
		if s.hasEtcd34 && isFirstMember {
			a.Version = "3.4.40"
		} else if s.hasEtcd34 {
			a.Version = "3.5.36" // a rolling upgrade spans one minor version
		}
	}
	return resp.(proto.Message), nil
}

// Probe implements port.Source.
func (s sourcePort) Probe(endpoint string, done func(refused bool)) {
	if s.timeOutIfUnreachable(func() { done(false) }) {
		return
	}
	runOn(s.pair, s.replica(endpoint), func(_ *cluster.Process, respond func(bool, error)) {
		respond(true, nil)
	}, func(_ bool, err error) { s.inTurn(func() { done(err == errRefused && !s.losesAddress) }) })
}

// Snapshot implements port.Source.
func (s sourcePort) Snapshot(endpoint string, done func(port.SourceFile, error)) {
	if s.timeOutIfUnreachable(func() { done(nil, errTimeout) }) {
		return
	}
	runOn(s.pair, s.replica(endpoint), func(m *cluster.Process, respond func([]byte, error)) {
		respond(snapshotOf(m))
	}, func(content []byte, err error) {
		s.inTurn(func() {
			if err != nil {
				done(nil, err)
				return
			}
			done(&file{Reader: bytes.NewReader(content), handles: s.openHandle()}, nil)
		})
	})
}

func snapshotOf(m *cluster.Process) (content []byte, _ error) {
	v := m.Member.AcquireView()
	defer v.Release()
	w, err := etcddb.NewWriter(v)
	if err != nil {
		return nil, err
	}
	for part := w.Next(1 << 20); part != nil; part = w.Next(1 << 20) {
		content = append(content, part...)
	}
	if w.Err() != nil {
		return nil, w.Err()
	}
	return content[:len(content)-sha256.Size], nil
}

// maxOpenHandles exceeds the number of files and watches that a process needs at once.
const maxOpenHandles = 8

// handleCount counts a process's open files and watches.
type handleCount struct{ open int }

// openHandle counts a new file or watch.
func (s sourcePort) openHandle() *handleCount {
	h := cluster.Local[handleCount](s.member)
	h.open++
	if h.open > maxOpenHandles {
		s.failf("a shadow gives back what it holds", "%s has %d files and watches", s.member.Replica, h.open)
	}
	return h
}

// file implements port.SourceFile. A read after Close panics.
type file struct {
	*bytes.Reader
	handles *handleCount
}

func (f *file) Close() {
	f.handles.open--
	f.Reader = nil
	f.handles = nil
}
