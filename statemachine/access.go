package statemachine

import (
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/auth"
)

// Certified is the AuthRevision of a caller whose proof does not depend on users and roles, such as a certificate.
const Certified = math.MaxUint64

// Itself is a member that acts by itself, as when it ends a lease. It may do everything.
var Itself = Caller{AuthRevision: Certified}

// Access is what a caller may do by one state. Its errors are etcd's: ErrGRPCUserEmpty for nobody, ErrGRPCInvalidAuthToken where the proof is void, and ErrGRPCPermissionDenied.
// While authentication is off there are none. It is a value, so that to judge a request takes no memory.
type Access struct {
	tables       *tables
	user         string
	roles        []string // the user's; with free and err there are none
	unrestricted bool     // nobody is asked, or this caller need not be
	err          error    // why the caller is no user
}

// Access is what a caller may do by this view. The view must stay pinned.
func (v *View) Access(caller Caller) Access { return newAccess(&v.head, &v.tables, caller) }

var markStaleCredentials = mark.Rare("a caller's proof is void by now: it was made before a change of the password, or by one who is no user any more")

func newAccess(h *head, t *tables, caller Caller) Access {
	a := Access{tables: t, user: caller.User, unrestricted: !h.auth.enabled || caller == Itself}
	if a.unrestricted {
		return a
	}
	if caller.User == "" {
		a.err = rpctypes.ErrGRPCUserEmpty
		return a
	}
	u, exists := t.users.Get(user{name: caller.User})
	switch {
	case !exists && caller.AuthRevision == Certified:
		a.err = rpctypes.ErrGRPCPermissionDenied
	case !exists, caller.AuthRevision < u.minRevision, caller.AuthRevision < h.auth.minRevision:
		markStaleCredentials.Hit()
		a.err = rpctypes.ErrGRPCInvalidAuthToken
	default:
		a.roles = u.roles
	}
	return a
}

// isAdmin says that the caller may do everything.
func (a Access) isAdmin() bool { return a.unrestricted || slices.Contains(a.roles, RootName) }

// Known refuses who is no user.
func (a Access) Known() error { return a.err }

// denyUnless is the error for who may do something only if allowed.
func (a Access) denyUnless(allowed bool) error {
	if a.err != nil || allowed {
		return a.err
	}
	return rpctypes.ErrGRPCPermissionDenied
}

// Admin refuses who has not the role root.
func (a Access) Admin() error { return a.denyUnless(a.isAdmin()) }

// rangeSelector is one of the two lists of a role's grants.
type rangeSelector func(*grants) auth.Ranges

// coveredEnd finds the range that a key is in, of those of all the caller's roles, and returns its end:
// the one that lies farthest. It takes time in proportion to the caller's roles, and logarithmic in
// what each of them grants. To join the ranges of all roles beforehand would be faster here. But it
// would be done anew for each user whenever a role changes.
func coveredEnd[K string | []byte](a Access, ranges rangeSelector, key K) (end string, covered bool) {
	for _, name := range a.roles {
		r, exists := a.tables.roles.Get(role{name: name})
		if !exists { // as root may be
			continue
		}
		switch rangeEnd, ok := auth.Reach(ranges(r.grants), key); {
		case ok && rangeEnd == "":
			return "", true
		case ok && rangeEnd > end:
			end, covered = rangeEnd, true
		}
	}
	return end, covered
}

// covers says whether every key of a range, which is as the API has it, is in the ranges of the
// caller's roles together. Of a range without any key, its start must be in them. The range is
// judged as the client has sent it. To rewrite a range before it is judged has been a hole in etcd
// (CVE-2026-73499).
func (a Access) covers(ranges rangeSelector, key, end []byte) bool {
	coveredTo, covered := coveredEnd(a, ranges, key)
	if len(end) == 0 { // a single key is held as its start is
		return covered
	}
	unbounded := len(end) == 1 && end[0] == 0
	for covered && coveredTo != "" && (unbounded || coveredTo < string(end)) { // where one role's range ends, another's may go on
		coveredTo, covered = coveredEnd(a, ranges, coveredTo)
	}
	return covered
}

// Read refuses who may not read a range of keys, which is as the API has it.
func (a Access) Read(key, end []byte) error {
	return a.denyUnless(a.isAdmin() || a.err == nil && a.covers((*grants).reads, key, end))
}

// Write refuses who may not write a range of keys.
func (a Access) Write(key, end []byte) error {
	return a.denyUnless(a.isAdmin() || a.err == nil && a.covers((*grants).writes, key, end))
}

// Renew refuses who may not write each key of a lease: to renew it, to end it, or to give it another key decides about them. A lease without keys is anybody's.
func (a Access) Renew(lease int64) error {
	return a.denyUnless(a.isAdmin() || a.err == nil && a.coversLeaseKeys((*grants).writes, lease))
}

// SeeLease refuses who may not read each key of a lease.
func (a Access) SeeLease(lease int64) error {
	return a.denyUnless(a.isAdmin() || a.err == nil && a.coversLeaseKeys((*grants).reads, lease))
}

// SeeLeases refuses who may not read each key of every lease.
func (a Access) SeeLeases() error {
	if a.err != nil || a.isAdmin() {
		return a.err
	}
	covered := true
	a.tables.leases.Scan(func(l Lease) bool {
		covered = a.coversLeaseKeys((*grants).reads, l.ID)
		return covered
	})
	return a.denyUnless(covered)
}

// coversLeaseKeys says whether each key of a lease is in the ranges. All members do this for each put with a lease, one after the other. So it looks at one key for each range at most,
// however many keys the lease has.
func (a Access) coversLeaseKeys(ranges rangeSelector, lease int64) bool {
	covered := true
	for next, more := (leaseKey{lease: lease}), true; more && covered; {
		more = false
		a.tables.leaseKeys.Ascend(next, func(k leaseKey) bool {
			if k.lease == lease {
				next.key, covered = coveredEnd(a, ranges, k.key)
				more = next.key != ""
			}
			return false
		})
	}
	return covered
}

// SeeUser refuses who asks for another user, unless it has the role root.
func (a Access) SeeUser(name string) error {
	return a.denyUnless(a.isAdmin() || a.user == name)
}

// SeeRole refuses who asks for a role that it has not, unless it has the role root.
func (a Access) SeeRole(name string) error {
	return a.denyUnless(a.isAdmin() || slices.Contains(a.roles, name))
}

// Put refuses a put, by all that it touches: its key, its lease's other keys, and the former value, where that is asked for.
func (a Access) Put(r *pb.PutRequest) error {
	err := a.Write(r.GetKey(), nil)
	if err == nil && r.GetLease() != 0 {
		err = a.Renew(r.GetLease())
	}
	if err == nil && r.GetPrevKv() {
		err = a.Read(r.GetKey(), nil)
	}
	return err
}

// DeleteRange refuses a deletion.
func (a Access) DeleteRange(r *pb.DeleteRangeRequest) error {
	err := a.Write(r.GetKey(), r.GetRangeEnd())
	if err == nil && r.GetPrevKv() {
		err = a.Read(r.GetKey(), r.GetRangeEnd())
	}
	return err
}

// Txn refuses a transaction for anything that it might do: what is compared, and the operations of both branches, nested ones included. One that does nothing is anybody's.
func (a Access) Txn(r *pb.TxnRequest) error {
	for _, c := range r.GetCompare() {
		if err := a.Read(c.GetKey(), c.GetRangeEnd()); err != nil {
			return err
		}
	}
	for _, branch := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range branch {
			if err := a.checkOp(op); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a Access) checkOp(op *pb.RequestOp) error {
	switch o := op.GetRequest().(type) {
	case *pb.RequestOp_RequestRange:
		return a.Read(o.RequestRange.GetKey(), o.RequestRange.GetRangeEnd())
	case *pb.RequestOp_RequestPut:
		return a.Put(o.RequestPut)
	case *pb.RequestOp_RequestDeleteRange:
		return a.DeleteRange(o.RequestDeleteRange)
	case *pb.RequestOp_RequestTxn:
		return a.Txn(o.RequestTxn)
	}
	return a.Admin()
}

// Request refuses a request at its place in the log. What is not listed needs the role root: so a new request is nobody's until somebody says whose it is.
func (a Access) Request(r *pb.InternalRaftRequest) error {
	switch {
	case a.unrestricted:
		return nil
	case r.ClusterMemberAttrSet != nil, r.ClusterVersionSet != nil:
		return nil // only members ask for these; one that has just begun may write them in an older format, which has no place for who asks
	case r.Put != nil:
		return a.Put(r.Put)
	case r.DeleteRange != nil:
		return a.DeleteRange(r.DeleteRange)
	case r.Txn != nil:
		return a.Txn(r.Txn)
	case r.Range != nil:
		return a.Read(r.Range.GetKey(), r.Range.GetRangeEnd())
	case r.LeaseGrant != nil:
		return a.Known()
	case r.LeaseRevoke != nil:
		return a.Renew(r.LeaseRevoke.GetID())
	case r.Alarm != nil && r.Alarm.GetAction() == pb.AlarmRequest_GET:
		return a.Known()
	}
	return a.Admin()
}

// readable are the keys of a range that the caller may read: of others it is not even told how many
// there are. To skip them is cheaper than to judge each key.
func (a Access) readable(requested auth.Range) auth.Ranges {
	if a.err != nil {
		return nil
	}
	if a.isAdmin() {
		return auth.Join([]auth.Range{requested})
	}
	var parts []auth.Range
	for _, name := range a.roles {
		r, exists := a.tables.roles.Get(role{name: name})
		if !exists { // as root may be
			continue
		}
		for _, g := range r.read {
			g.Start = max(g.Start, requested.Start)
			if g.End == "" || requested.End != "" && requested.End < g.End {
				g.End = requested.End
			}
			parts = append(parts, g)
		}
	}
	return auth.Join(parts)
}
