package statemachine

import (
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/logentry"
)

// CertAuthRevision is the AuthRevision of a caller whose credentials, such as a certificate, do not
// expire with a change of users or roles.
const CertAuthRevision = math.MaxUint64

// MemberCaller is the caller of a member's own requests, such as a lease expiry. It has all
// permissions.
var MemberCaller = logentry.Caller{AuthRevision: CertAuthRevision}

// Access checks a caller's permissions in one state. Its errors are etcd's: ErrGRPCUserEmpty for an
// anonymous caller, ErrGRPCInvalidAuthToken for stale credentials, and ErrGRPCPermissionDenied. All
// checks pass while authentication is disabled. It is a value type, so checks do not allocate.
type Access struct {
	tables       *tables
	merged       *grantCache
	user         string
	roles        []string // sorted; nil if unrestricted or err is set
	unrestricted bool     // authentication is disabled, or the caller is MemberCaller
	err          error    // the authentication failure
}

// Access returns a caller's permissions in this view, which must stay pinned.
func (v *View) Access(caller logentry.Caller) Access {
	return newAccess(&v.head, &v.tables, v.merged, caller)
}

var markStaleCredentials = mark.Rare(
	"a caller's credentials predate a password change, or its user is deleted")

func newAccess(h *head, t *tables, merged *grantCache, caller logentry.Caller) Access {
	a := Access{tables: t, merged: merged, user: caller.User}
	a.unrestricted = !h.auth.enabled || caller == MemberCaller
	if a.unrestricted {
		return a
	}
	if caller.User == "" {
		a.err = rpctypes.ErrGRPCUserEmpty
		return a
	}
	u, exists := t.users.Get(user{name: caller.User})
	switch {
	case !exists && caller.AuthRevision == CertAuthRevision:
		a.err = rpctypes.ErrGRPCPermissionDenied
	case !exists, caller.AuthRevision < u.minRevision, caller.AuthRevision < h.auth.minRevision:
		markStaleCredentials.Hit()
		a.err = rpctypes.ErrGRPCInvalidAuthToken
	case h.following.RootOnly && !slices.Contains(u.roles, RootName):
		a.err = ErrRootOnly
	default:
		a.roles = u.roles
	}
	return a
}

// isAdmin reports whether the caller has all permissions.
func (a Access) isAdmin() bool { return a.unrestricted || a.hasRole(RootName) }

func (a Access) hasRole(name string) bool {
	_, found := slices.BinarySearch(a.roles, name)
	return found
}

// Known checks that the caller is authenticated.
func (a Access) Known() error { return a.err }

// denyUnless returns the authentication failure, if any, or else denies permission unless allowed.
func (a Access) denyUnless(allowed bool) error {
	if a.err != nil || allowed {
		return a.err
	}
	return rpctypes.ErrGRPCPermissionDenied
}

// Admin checks that the caller has the root role.
func (a Access) Admin() error { return a.denyUnless(a.isAdmin()) }

// rangeSelector selects a role's read or write ranges.
type rangeSelector func(*grants) auth.Ranges

// eachGrants calls f with the caller's grants until it returns false: once if they are merged, and
// otherwise for each role.
func (a Access) eachGrants(f func(*grants) bool) {
	if g := a.merged.find(a.tables, a.user, len(a.roles)); g != nil {
		f(g)
	} else {
		a.tables.eachGrants(a.roles, f)
	}
}

// eachGrants calls f with the grants of each of the roles until it returns false.
func (t *tables) eachGrants(roles []string, f func(*grants) bool) {
	for _, name := range roles {
		r, exists := t.roles.Get(role{name: name}) // the root role need not exist
		if exists && !f(r.grants) {
			return
		}
	}
}

// coveredEnd returns the farthest end of any range of the caller's grants that contains key.
func coveredEnd[K string | []byte](
	a Access, ranges rangeSelector, key K,
) (end string, covered bool) {
	for g := range a.eachGrants {
		switch rangeEnd, ok := auth.EndOf(ranges(g), key); {
		case ok && rangeEnd == "":
			return "", true
		case ok && rangeEnd > end:
			end, covered = rangeEnd, true
		}
	}
	return end, covered
}

// covers reports whether the caller's roles together cover an API range. For an empty range they
// must cover its start. The range is checked as the client sent it: rewriting it first was a
// vulnerability in etcd (CVE-2026-73499).
func (a Access) covers(ranges rangeSelector, key, end []byte) bool {
	coveredTo, covered := coveredEnd(a, ranges, key)
	if len(end) == 0 { // a single key
		return covered
	}
	unbounded := len(end) == 1 && end[0] == 0
	// Where one role's range ends, another role's may continue.
	for covered && coveredTo != "" && (unbounded || coveredTo < string(end)) {
		coveredTo, covered = coveredEnd(a, ranges, coveredTo)
	}
	return covered
}

// Read checks read permission for an API range.
func (a Access) Read(key, end []byte) error {
	return a.denyUnless(a.isAdmin() || a.err == nil && a.covers((*grants).reads, key, end))
}

// Write checks write permission for an API range.
func (a Access) Write(key, end []byte) error {
	return a.denyUnless(a.isAdmin() || a.err == nil && a.covers((*grants).writes, key, end))
}

// Renew checks write permission for all keys of a lease. Renewing, revoking or attaching to the
// lease affects them. Any user may use a lease without keys.
func (a Access) Renew(lease int64) error {
	return a.denyUnless(a.isAdmin() || a.err == nil && a.coversLeaseKeys((*grants).writes, lease))
}

// SeeLease checks read permission for all keys of a lease.
func (a Access) SeeLease(lease int64) error {
	return a.denyUnless(a.isAdmin() || a.err == nil && a.coversLeaseKeys((*grants).reads, lease))
}

// SeeLeases checks read permission for all keys of all leases.
func (a Access) SeeLeases() error {
	if a.err != nil || a.isAdmin() {
		return a.err
	}
	covered := true
	a.tables.leases.Scan(func(l logentry.Lease) bool {
		covered = a.coversLeaseKeys((*grants).reads, l.ID)
		return covered
	})
	return a.denyUnless(covered)
}

// maxSkippedKeys is the number of a lease's keys in one range after which a search for the range's
// end is cheaper than visiting more of them.
var maxSkippedKeys = mark.NewThreshold("statemachine.maxSkippedKeys", 1, 8)

// coversLeaseKeys reports whether the ranges cover all keys of a lease. Every member runs it
// serially for each put with a lease, so it visits at most a few keys per range.
func (a Access) coversLeaseKeys(ranges rangeSelector, lease int64) bool {
	var scan struct {
		end          string // all keys below it are covered
		skipped      int
		seek, denied bool
	}
	visit := func(k leaseKey) bool {
		switch {
		case k.lease != lease:
			return false
		case k.key < scan.end:
			scan.skipped++
			scan.seek = scan.skipped >= maxSkippedKeys.Get()
			return !scan.seek
		}
		end, covered := coveredEnd(a, ranges, k.key)
		scan.end = end
		scan.skipped = 0
		scan.denied = !covered
		return end != ""
	}
	for scan.seek = true; scan.seek; {
		scan.seek = false
		a.tables.leaseKeys.Ascend(leaseKey{lease, scan.end}, visit)
	}
	return !scan.denied
}

// SeeUser checks that the caller is this user, or has the root role.
func (a Access) SeeUser(name string) error {
	return a.denyUnless(a.isAdmin() || a.user == name)
}

// SeeRole checks that the caller has this role, or the root role.
func (a Access) SeeRole(name string) error {
	return a.denyUnless(a.isAdmin() || a.hasRole(name))
}

// Put checks a put: its key, the other keys of its lease, and the previous value if requested.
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

// DeleteRange checks a delete request.
func (a Access) DeleteRange(r *pb.DeleteRangeRequest) error {
	err := a.Write(r.GetKey(), r.GetRangeEnd())
	if err == nil && r.GetPrevKv() {
		err = a.Read(r.GetKey(), r.GetRangeEnd())
	}
	return err
}

// Txn checks a transaction's compares, and the operations of both branches, including nested ones.
// An empty transaction needs no permission.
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

// Request checks a request when it is applied. Unlisted request types need the root role, so a new
// type is denied by default.
func (a Access) Request(r *pb.InternalRaftRequest) error {
	switch {
	case a.unrestricted:
		return nil
	case r.ClusterMemberAttrSet != nil, r.ClusterVersionSet != nil:
		// Only members propose these. A member that has just started may encode them in an older
		// format version, which has no field for the caller.
		return nil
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

// permittedRanges returns the parts of a range that the caller may read. The caller does not even
// learn the number of other keys. Skipping them is cheaper than checking each key.
func (a Access) permittedRanges(requested auth.Range) auth.Ranges {
	if a.err != nil {
		return nil
	}
	if a.isAdmin() {
		return auth.Join([]auth.Range{requested})
	}
	var parts []auth.Range
	for r := range a.eachGrants {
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
