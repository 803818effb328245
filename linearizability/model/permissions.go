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

// Caller is a request's identity: a user, and the auth revision at which it authenticated. Revision
// 0 means that its token has expired. The zero Caller is anonymous.
type Caller struct {
	User     string
	Revision uint64
}

// internalCaller is a member acting on its own, as when it expires a lease.
var internalCaller = Caller{Revision: math.MaxUint64}

// CallerOf returns the caller in a logged request's header.
func CallerOf(r *pb.InternalRaftRequest) Caller {
	return Caller{User: r.GetHeader().GetUsername(), Revision: r.GetHeader().GetAuthRevision()}
}

// IsInternal reports whether a logged request is a member's own. The oldest format versions do not
// record this.
func IsInternal(r *pb.InternalRaftRequest) bool { return CallerOf(r) == internalCaller }

// Authenticate authenticates a caller: it returns nil if its token is still valid. Errors:
// rpctypes.ErrGRPCUserEmpty, rpctypes.ErrGRPCInvalidAuthToken.
func (s *State) Authenticate(c Caller) error {
	if !s.auth.enabled || c == internalCaller {
		return nil
	}
	if c.User == "" {
		return rpctypes.ErrGRPCUserEmpty
	}
	if c.Revision == 0 { // an expired token
		return rpctypes.ErrGRPCInvalidAuthToken
	}
	for _, v := range s.auth.invalidations {
		if v.revision > c.Revision && (v.name == "" || v.name == c.User) {
			return rpctypes.ErrGRPCInvalidAuthToken
		}
	}
	if s.auth.user(c.User) == nil {
		return rpctypes.ErrGRPCInvalidAuthToken
	}
	return nil
}

// StreamCaller returns the identity of a running watch or observer that c has begun. That is as
// good as a new login if the user has the same password as then, and authentication was never
// disabled.
func (s *State) StreamCaller(c Caller) Caller {
	loginHash := ""
	for _, v := range s.auth.invalidations {
		switch {
		case v.name == "" && v.revision > c.Revision:
			return c
		case v.name == c.User && v.revision <= c.Revision:
			loginHash = v.hash
		}
	}
	if u := s.auth.user(c.User); u != nil && loginHash != "" && u.hash == loginHash {
		c.Revision = s.auth.revision
	}
	return c
}

// Authorize authorizes an API or logged request, following etcd's documentation. Errors:
// rpctypes.ErrGRPCPermissionDenied, and those of Authenticate.
func (s *State) Authorize(c Caller, m proto.Message) error {
	if !s.auth.enabled || c == internalCaller {
		return nil
	}
	required := s.requirements(c, m)
	if len(required) == 0 {
		return nil
	}
	if err := s.Authenticate(c); err != nil {
		return err
	}
	for _, req := range required {
		if !s.isPermitted(c.User, req) {
			return rpctypes.ErrGRPCPermissionDenied
		}
	}
	return nil
}

// requirement is one permission that a request needs: root, any user, or read or write access to a
// range.
type requirement struct {
	kind     requirementKind
	key, end []byte
}

type requirementKind uint8

const (
	needRoot requirementKind = iota
	needUser
	needRead
	needWrite
)

// requirements returns the permissions that a request needs. Unlisted requests need root.
func (s *State) requirements(c Caller, m proto.Message) (all []requirement) {
	require := func(k requirementKind, key, end []byte) { all = append(all, requirement{k, key, end}) }
	requireLeaseKeys := func(k requirementKind, lease int64) {
		require(needUser, nil, nil)
		for _, v := range s.current {
			if v.Lease == lease && lease != 0 {
				require(k, []byte(v.key), nil)
			}
		}
	}
	switch r := m.(type) {
	case *pb.RangeRequest:
		require(needRead, r.GetKey(), r.GetRangeEnd())
	case *inspectpb.HistoryRequest:
		require(needRead, r.GetKey(), nil)
	case *pb.WatchCreateRequest:
		key := r.GetKey()
		if len(key) == 0 {
			key = []byte{0}
		}
		require(needRead, key, r.GetRangeEnd())
	case *pb.PutRequest:
		require(needWrite, r.GetKey(), nil)
		if r.GetPrevKv() {
			require(needRead, r.GetKey(), nil)
		}
		if r.GetLease() != 0 {
			requireLeaseKeys(needWrite, r.GetLease())
		}
	case *pb.DeleteRangeRequest:
		require(needWrite, r.GetKey(), r.GetRangeEnd())
		if r.GetPrevKv() {
			require(needRead, r.GetKey(), r.GetRangeEnd())
		}
	case *pb.TxnRequest:
		for _, c := range r.GetCompare() {
			require(needRead, c.GetKey(), c.GetRangeEnd())
		}
		for _, op := range slices.Concat(r.GetSuccess(), r.GetFailure()) {
			var inner proto.Message
			switch o := op.GetRequest().(type) {
			case *pb.RequestOp_RequestRange:
				inner = o.RequestRange
			case *pb.RequestOp_RequestPut:
				inner = o.RequestPut
			case *pb.RequestOp_RequestDeleteRange:
				inner = o.RequestDeleteRange
			case *pb.RequestOp_RequestTxn:
				inner = o.RequestTxn
			}
			all = append(all, s.requirements(c, inner)...)
		}
	case *pb.LeaseRevokeRequest:
		requireLeaseKeys(needWrite, r.GetID())
	case *pb.LeaseKeepAliveRequest:
		requireLeaseKeys(needWrite, r.GetID())
	case *pb.LeaseTimeToLiveRequest:
		require(needUser, nil, nil)
		if r.GetKeys() {
			requireLeaseKeys(needRead, r.GetID())
		}
	case *pb.LeaseLeasesRequest:
		require(needUser, nil, nil)
		for _, v := range s.current {
			if v.Lease != 0 {
				require(needRead, []byte(v.key), nil)
			}
		}
	case *pb.LeaseGrantRequest, *pb.StatusRequest, *pb.MemberListRequest,
		*inspectpb.UsageRequest, *inspectpb.FindRequest, *inspectpb.ActivityRequest:
		require(needUser, nil, nil)
	case *pb.AlarmRequest:
		require(needUser, nil, nil)
		if r.GetAction() != pb.AlarmRequest_GET {
			require(needRoot, nil, nil)
		}
	case *pb.AuthStatusRequest, *pb.AuthenticateRequest:
	case *pb.AuthUserGetRequest:
		require(needUser, nil, nil)
		if r.GetName() != c.User {
			require(needRoot, nil, nil)
		}
	case *pb.AuthRoleGetRequest:
		if u := s.auth.user(c.User); u == nil || !slices.Contains(u.roles, r.GetRole()) {
			require(needRoot, nil, nil)
		} else {
			require(needUser, nil, nil)
		}
	case *pb.InternalRaftRequest:
		return s.requirements(c, ClientRequest(r))
	default:
		require(needRoot, nil, nil)
	}
	return all
}

// ClientRequest returns the client request inside a logged one. It returns nil for auth requests
// and members' internal requests.
func ClientRequest(r *pb.InternalRaftRequest) proto.Message {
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

func (s *State) isPermitted(name string, req requirement) bool {
	u := s.auth.user(name)
	if req.kind == needUser || slices.Contains(u.roles, rootName) {
		return true
	}
	if req.kind == needRoot {
		return false
	}
	// Each step skips to the end of a permission that covers the first uncovered key.
	for cursor := req.key; ; {
		end, covered := s.permissionEnd(u, req.kind, cursor)
		switch {
		case !covered:
			return false
		case end == nil, len(req.end) == 0:
			return true
		case bytes.Equal(req.end, []byte{0}):
		case bytes.Compare(end, req.end) >= 0:
			return true
		}
		cursor = end
	}
}

// permissionEnd finds a permission that covers key, and returns its exclusive end, or nil if it is
// unbounded.
func (s *State) permissionEnd(u *user, kind requirementKind, key []byte) (end []byte, covered bool) {
	for _, name := range u.roles {
		r := s.auth.role(name)
		if r == nil {
			continue
		}
		for _, p := range r.permissions {
			oppositeType := authpb.Permission_WRITE
			if kind == needWrite {
				oppositeType = authpb.Permission_READ
			}
			if p.GetPermType() == oppositeType || !inRange(string(key), p.GetKey(), p.GetRangeEnd()) {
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
