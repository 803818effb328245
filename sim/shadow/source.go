package shadow

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// A lie is how the source breaks its promises in some runs. The shadow may stop then, and must not
// hold anything but the truth.
type sourceBug int

const (
	noBug            sourceBug = iota
	skipRevision               // a watch leaves out a revision
	repeatRevision             // a watch tells a revision twice
	wrongHash                  // HashKV is another one at a majority
	revisionRollback           // its revision falls back
)

// sourcePort implements port.Source for one life of a member of the shadow.
type sourcePort struct {
	*pair
	member *cluster.Process
}

func (p *pair) endpoints() (all []string) {
	for _, s := range p.source.Seats {
		all = append(all, "http://"+s.Name+".source:2379")
	}
	return all
}

func (s sourcePort) seat(endpoint string) *cluster.Seat {
	return s.source.Seats[slices.Index(s.endpoints(), endpoint)]
}

// inTurn calls f in a turn of the member, if it still lives. It is for what happens outside both.
func (s sourcePort) inTurn(f func()) {
	if seat := s.member.Seat; seat.Process == s.member {
		seat.Host.Do(0, world.Answer, f)
	}
}

// timeOutIfCut has a call come to nothing if the way is cut, and says so.
func (s sourcePort) timeOutIfCut(done func()) bool {
	if s.partitioned || s.severed {
		s.after(port.SourcePatience, port.SourcePatience, func() { s.inTurn(done) })
	}
	return s.partitioned || s.severed
}

// Ask implements port.Source.
func (s sourcePort) Ask(endpoint string, request proto.Message, done func(proto.Message, error)) {
	s.checkHarmless(request)
	if s.timeOutIfCut(func() { done(nil, errTimeout) }) {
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
		forward(s, endpoint, &call.HashKV, r, done)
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
	invoke(s.pair, s.seat(endpoint), u, r, func(resp Resp, err error) {
		var m proto.Message
		if err == nil {
			m, err = s.rewriteResponse(resp, endpoint == s.endpoints()[0])
		}
		s.inTurn(func() { done(m, err) })
	})
}

// rewriteResponse is an answer as this source gives it.
func (s sourcePort) rewriteResponse(resp any, first bool) (proto.Message, error) {
	switch a := resp.(type) {
	case call.RangeAnswer:
		r := a.Response()
		if s.sourceBug == revisionRollback && s.following.Equal > 2 && s.rng.Permille(50) {
			s.bugTriggered, r.Header.Revision = true, 1
		}
		return r, nil
	case *pb.HashKVResponse:
		if s.sourceBug == wrongHash && (!first || len(s.source.Seats) == 1) {
			s.bugTriggered = true
			a.Hash++
		}
	case *pb.StatusResponse:
		if s.hasEtcd34 && first {
			a.Version = "3.4.40"
		}
	}
	return resp.(proto.Message), nil
}

// Probe implements port.Source.
func (s sourcePort) Probe(endpoint string, done func(refused bool)) {
	if s.timeOutIfCut(func() { done(false) }) {
		return
	}
	runOn(s.pair, s.seat(endpoint), func(_ *cluster.Process, respond func(bool, error)) {
		respond(true, nil)
	}, func(_ bool, err error) { s.inTurn(func() { done(err == errRefused && !s.losesAddress) }) })
}

// Snapshot implements port.Source.
func (s sourcePort) Snapshot(endpoint string, done func(port.SourceFile, error)) {
	if s.timeOutIfCut(func() { done(nil, errTimeout) }) {
		return
	}
	runOn(s.pair, s.seat(endpoint), func(m *cluster.Process, respond func([]byte, error)) {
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
	w, err := backup.NewWriter(v)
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

// maxOpenHandles is more files and watches than a member of a shadow has a use for at a time.
const maxOpenHandles = 8

// handleCount counts those of one life.
type handleCount struct{ open int }

// openHandle counts one more.
func (s sourcePort) openHandle() *handleCount {
	h := cluster.Local[handleCount](s.member)
	if h.open++; h.open > maxOpenHandles {
		s.failf("a shadow gives back what it holds", "%s has %d files and watches", s.member.Seat, h.open)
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
	f.Reader, f.handles = nil, nil
}
