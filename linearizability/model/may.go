package model

import (
	"bytes"
	"math"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/inspectpb"
)

// Caller is who makes a request: a user who has proved, when users and roles had a revision, that it is that one. Revision 0 says that its proof has run out. The zero Caller
// has proved nothing.
type Caller struct {
	User     string
	Revision uint64
}

// itself is a member that acts for nobody, as it ends a lease.
var itself = Caller{Revision: math.MaxUint64}

// CallerOf is whom a request of the log says that it is made for.
func CallerOf(r *pb.InternalRaftRequest) Caller {
	return Caller{User: r.GetHeader().GetUsername(), Revision: r.GetHeader().GetAuthRevision()}
}

// ByItself says that a member has made a request of the log for nobody. In the oldest format versions the log does not tell.
func ByItself(r *pb.InternalRaftRequest) bool { return CallerOf(r) == itself }

// Proved says whether what a caller has proved still holds. Errors: rpctypes.ErrGRPCUserEmpty, rpctypes.ErrGRPCInvalidAuthToken.
func (s *State) Proved(c Caller) error {
	if !s.users.on || c == itself {
		return nil
	}
	if c.User == "" {
		return rpctypes.ErrGRPCUserEmpty
	}
	if c.Revision == 0 { // a token that has run out
		return rpctypes.ErrGRPCInvalidAuthToken
	}
	for _, v := range s.users.voided {
		if v.revision > c.Revision && (v.name == "" || v.name == c.User) {
			return rpctypes.ErrGRPCInvalidAuthToken
		}
	}
	if s.users.user(c.User) == nil {
		return rpctypes.ErrGRPCInvalidAuthToken
	}
	return nil
}

// May says whether a caller may make a request, by etcd's documentation: rpctypes.ErrGRPCPermissionDenied, or Proved's errors. The request is the API's, or one of the log.
func (s *State) May(c Caller, m proto.Message) error {
	if !s.users.on || c == itself {
		return nil
	}
	needs := s.needs(c, m)
	if len(needs) == 0 {
		return nil
	}
	if err := s.Proved(c); err != nil {
		return err
	}
	for _, n := range needs {
		if !s.has(c.User, n) {
			return rpctypes.ErrGRPCPermissionDenied
		}
	}
	return nil
}

// need is one thing that a request needs: to be root, to be any user, or to read or write a range of keys.
type need struct {
	kind     needKind
	key, end []byte
}

type needKind uint8

const (
	toBeRoot needKind = iota
	toBeAnybody
	toRead
	toWrite
)

// needs lists all that a request needs. What is not listed here is for root.
func (s *State) needs(c Caller, m proto.Message) (all []need) {
	one := func(k needKind, key, end []byte) { all = append(all, need{k, key, end}) }
	keysOf := func(k needKind, lease int64) {
		one(toBeAnybody, nil, nil)
		for _, v := range s.current {
			if v.lease == lease && lease != 0 {
				one(k, []byte(v.key), nil)
			}
		}
	}
	switch r := m.(type) {
	case *pb.RangeRequest:
		one(toRead, r.GetKey(), r.GetRangeEnd())
	case *inspectpb.HistoryRequest:
		one(toRead, r.GetKey(), nil)
	case *pb.WatchCreateRequest:
		key := r.GetKey()
		if len(key) == 0 {
			key = []byte{0}
		}
		one(toRead, key, r.GetRangeEnd())
	case *pb.PutRequest:
		one(toWrite, r.GetKey(), nil)
		if r.GetPrevKv() {
			one(toRead, r.GetKey(), nil)
		}
		if r.GetLease() != 0 {
			keysOf(toWrite, r.GetLease())
		}
	case *pb.DeleteRangeRequest:
		one(toWrite, r.GetKey(), r.GetRangeEnd())
		if r.GetPrevKv() {
			one(toRead, r.GetKey(), r.GetRangeEnd())
		}
	case *pb.TxnRequest:
		for _, c := range r.GetCompare() {
			one(toRead, c.GetKey(), c.GetRangeEnd())
		}
		for _, op := range slices.Concat(r.GetSuccess(), r.GetFailure()) {
			var inside proto.Message
			switch o := op.GetRequest().(type) {
			case *pb.RequestOp_RequestRange:
				inside = o.RequestRange
			case *pb.RequestOp_RequestPut:
				inside = o.RequestPut
			case *pb.RequestOp_RequestDeleteRange:
				inside = o.RequestDeleteRange
			case *pb.RequestOp_RequestTxn:
				inside = o.RequestTxn
			}
			all = append(all, s.needs(c, inside)...)
		}
	case *pb.LeaseRevokeRequest:
		keysOf(toWrite, r.GetID())
	case *pb.LeaseKeepAliveRequest:
		keysOf(toWrite, r.GetID())
	case *pb.LeaseTimeToLiveRequest:
		one(toBeAnybody, nil, nil)
		if r.GetKeys() {
			keysOf(toRead, r.GetID())
		}
	case *pb.LeaseLeasesRequest:
		one(toBeAnybody, nil, nil)
		for _, v := range s.current {
			if v.lease != 0 {
				one(toRead, []byte(v.key), nil)
			}
		}
	case *pb.LeaseGrantRequest, *pb.StatusRequest, *pb.MemberListRequest,
		*inspectpb.UsageRequest, *inspectpb.FindRequest, *inspectpb.ActivityRequest:
		one(toBeAnybody, nil, nil)
	case *pb.AlarmRequest:
		if one(toBeAnybody, nil, nil); r.GetAction() != pb.AlarmRequest_GET {
			one(toBeRoot, nil, nil)
		}
	case *pb.AuthStatusRequest, *pb.AuthenticateRequest:
	case *pb.AuthUserGetRequest:
		if one(toBeAnybody, nil, nil); r.GetName() != c.User {
			one(toBeRoot, nil, nil)
		}
	case *pb.AuthRoleGetRequest:
		if u := s.users.user(c.User); u == nil || !slices.Contains(u.roles, r.GetRole()) {
			one(toBeRoot, nil, nil)
		} else {
			one(toBeAnybody, nil, nil)
		}
	case *pb.InternalRaftRequest:
		return s.needs(c, InLog(r))
	default:
		one(toBeRoot, nil, nil)
	}
	return all
}

// InLog is the client's request inside one of the log's; nil for those about users and roles, and for what members ask for by themselves.
func InLog(r *pb.InternalRaftRequest) proto.Message {
	switch {
	case r.GetPut() != nil:
		return r.GetPut()
	case r.GetDeleteRange() != nil:
		return r.GetDeleteRange()
	case r.GetTxn() != nil:
		return r.GetTxn()
	case r.GetRange() != nil:
		return r.GetRange()
	case r.GetCompaction() != nil:
		return r.GetCompaction()
	case r.GetLeaseGrant() != nil:
		return r.GetLeaseGrant()
	case r.GetLeaseRevoke() != nil:
		return r.GetLeaseRevoke()
	case r.GetAlarm() != nil:
		return r.GetAlarm()
	}
	return nil
}

func (s *State) has(name string, n need) bool {
	u := s.users.user(name)
	if n.kind == toBeAnybody || slices.Contains(u.roles, rootName) {
		return true
	}
	if n.kind == toBeRoot {
		return false
	}
	// Each step goes to the end of a permission that holds the first key which none has covered yet.
	for at := n.key; ; {
		end, covered := s.reach(u, n.kind, at)
		switch {
		case !covered:
			return false
		case end == nil, len(n.end) == 0:
			return true
		case bytes.Equal(n.end, []byte{0}):
		case bytes.Compare(end, n.end) >= 0:
			return true
		}
		at = end
	}
}

// reach finds a permission for a key that goes beyond it. end is where that permission ends; nil: it does not.
func (s *State) reach(u *user, kind needKind, key []byte) (end []byte, covered bool) {
	for _, name := range u.roles {
		r := s.users.role(name)
		if r == nil {
			continue
		}
		for _, p := range r.grant {
			other := authpb.Permission_WRITE
			if kind == toWrite {
				other = authpb.Permission_READ
			}
			if p.GetPermType() == other || !inRange(string(key), p.GetKey(), p.GetRangeEnd()) {
				continue
			}
			switch e := p.GetRangeEnd(); {
			case len(e) == 0:
				return append(bytes.Clone(key), 0), true
			case bytes.Equal(e, []byte{0}):
				return nil, true
			default:
				return e, true
			}
		}
	}
	return nil, false
}
