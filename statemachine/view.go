package statemachine

import (
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/statemachine/internal/inspect"
	"github.com/detcd/detcd/statemachine/internal/mvcc"
	"github.com/detcd/detcd/statemachine/internal/table"
	"github.com/detcd/detcd/statemachine/store"
)

// View is the whole state as of one applied entry. It never changes. Any goroutine may read it while it is pinned: compaction takes nothing away from
// a pinned view. What a view returns shares memory with it and must not be changed. Keys and values stay valid after Release.
type View struct {
	pins atomic.Int64

	head
	keys  mvcc.View
	store *store.Store // for reading values
	tables
	totals table.Totals        // of the tables
	usage  *inspect.UsageCache // the machine's
}

// Publish returns a view of everything applied so far. The machine itself keeps it pinned until the next Publish. What it costs does not depend on
// the size of the state. If nothing has changed since the last view, that one is returned.
func (m *Machine) Publish() *View {
	old := m.published
	if old != nil && !m.changed {
		return old
	}
	v := &View{
		head: m.head, keys: m.keys.Publish(), store: m.store, tables: m.tables, totals: m.totals,
		usage: m.usage,
	}
	for _, t := range v.tables.all() {
		t.Freeze()
	}
	m.changed = false
	v.pins.Store(1)
	m.published = v
	if old != nil {
		old.Release()
		if last := len(m.pinned) - 1; last >= 0 && m.pinned[last] == old && old.pins.Load() == 0 {
			m.pinned = m.pinned[:last]
		}
	}
	m.pinned = append(m.pinned, v)
	if len(m.pinned) > 2*m.pinnedAtSweep+16 {
		m.sweepViews()
	}
	return v
}

// Unpublished says that something has changed since the last Publish: an entry was applied, or CompactStep has removed something.
func (m *Machine) Unpublished() bool { return m.changed }

// Published is the view that the last Publish returned.
func (m *Machine) Published() *View { return m.published }

// sweepViews forgets the views that nobody holds any more. A view without a pin is never pinned again.
func (m *Machine) sweepViews() {
	m.pinned = slices.DeleteFunc(m.pinned, func(v *View) bool { return v.pins.Load() == 0 })
	m.pinnedAtSweep = len(m.pinned)
}

// PinnedViews is the number of views in use besides the published one, and the applied index of the oldest view in use.
func (m *Machine) PinnedViews() (others int, oldest uint64) {
	m.sweepViews()
	return len(m.pinned) - 1, m.pinned[0].index
}

// Retire is for a machine that another one has replaced. It gives up the published view, so that nobody
// new can acquire that, and says whether all who read from the machine have ended. Apply nothing after it.
func (m *Machine) Retire() (drained bool) {
	if m.published != nil {
		m.published.Release()
		m.published = nil
	}
	m.sweepViews()
	return len(m.pinned) == 0
}

// Acquire pins the view. It fails if nobody has the view pinned any more: a newer one has been published then; take that.
func (v *View) Acquire() bool {
	for {
		n := v.pins.Load()
		if n == 0 {
			return false
		}
		if v.pins.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// Release gives back one pin, after which the caller must not read the view.
func (v *View) Release() {
	if v.pins.Add(-1) < 0 {
		panic("statemachine: a view was released more often than acquired")
	}
}

// Applied is the entry up to which the view has applied the log.
func (v *View) Applied() (index, term uint64) { return v.index, v.term }

// Revision is the main revision of the head.
func (v *View) Revision() int64 { return v.keys.Revision() }

// CompactRevision is the oldest revision that can be read; -1, as etcd reports it, before the first compaction.
func (v *View) CompactRevision() int64 { return v.keys.CompactRevision() }

// Sizes are bytes. total is all that is kept: versions as encoded, keys and leases, with a fixed overhead for each. inUse is the part that does not
// wait to be used again. Nothing waits here, so the two are equal; what compaction removes is in neither.
func (v *View) Sizes() (total, inUse int64) { return v.size(), v.size() }

func (v *View) size() int64 { return v.keys.Bytes() + v.totals.Bytes() }

// Dropped is how many versions of keys compactions have removed since this machine was made. It is
// no part of the state: members remove them at their own pace.
func (v *View) Dropped() uint64 { return v.keys.Dropped() }

// Members are the cluster's members by id.
func (v *View) Members() []MemberInfo { return v.members.Rows() }

// Member returns one member.
func (v *View) Member(id MemberID) (MemberInfo, bool) { return v.members.Get(MemberInfo{ID: id}) }

// Removed says that a member with this id has been removed; its id is never used again.
func (v *View) Removed(id MemberID) bool { return v.removed.Has(id) }

// RemovedMembers are the ids of all members that have been removed.
func (v *View) RemovedMembers() []MemberID { return v.removed.Rows() }

// PBMembers are the members as the Cluster service lists them.
func (v *View) PBMembers() []*pb.Member { return pbMembers(v.members.Rows()) }

// Alarms are the raised alarms by type and member.
func (v *View) Alarms() []*pb.AlarmMember {
	return alarmMembers(v.alarms.Rows(), pb.AlarmType_NONE)
}

// ConfState is raft's membership, as the last SetConfState before the view gave it.
func (v *View) ConfState() []byte { return v.confState }

// ClusterVersion is the version that the cluster has agreed on; empty before the first.
func (v *View) ClusterVersion() string { return v.clusterVersion }

// Downgrade is the cluster's downgrade, if one is under way.
func (v *View) Downgrade() Downgrade { return v.downgrade }

// Lease returns a granted lease.
func (v *View) Lease(id int64) (Lease, bool) { return v.leases.Get(Lease{ID: id}) }

// LeaseCount is the number of granted leases.
func (v *View) LeaseCount() int { return v.leases.Len() }

// Leases calls f with each lease in order of ids until it returns false.
func (v *View) Leases(f func(Lease) bool) { v.leases.Scan(f) }

// LeasesFrom calls f with each lease whose id is from or more, in order, until it returns false.
func (v *View) LeasesFrom(from int64, f func(Lease) bool) { v.leases.Ascend(Lease{ID: from}, f) }

// LeaseKeys are the keys attached to a lease, in order.
func (v *View) LeaseKeys(id int64) (keys [][]byte) {
	v.leaseKeys.Ascend(leaseKey{lease: id}, func(k leaseKey) bool {
		if k.lease == id {
			keys = append(keys, []byte(k.key))
		}
		return k.lease == id
	})
	return keys
}

// Auth says whether authentication is on, and how many changes of users and roles there were, counted from 1.
func (v *View) Auth() (enabled bool, revision uint64) { return v.auth.enabled, v.auth.revision }

// TokenKey is what tokens are signed with; empty while authentication is off.
func (v *View) TokenKey() []byte { return v.auth.tokenKey }

// Users are the names of all users, in order.
func (v *View) Users() (names []string) {
	v.users.Scan(func(u user) bool {
		names = append(names, u.name)
		return true
	})
	return names
}

// UserRoles are the roles of a user, in order.
func (v *View) UserRoles(name string) (roles []string, exists bool) {
	u, exists := v.users.Get(user{name: name})
	return u.roles, exists
}

// PasswordHash is a user's, by bcrypt; empty where the user has no password.
func (v *View) PasswordHash(name string) (hash []byte, exists bool) {
	u, exists := v.users.Get(user{name: name})
	return u.hash, exists
}

// Roles are the names of all roles, in order.
func (v *View) Roles() (names []string) {
	v.roles.Scan(func(r role) bool {
		names = append(names, r.name)
		return true
	})
	return names
}

// RolePermissions are what a role may do, by key. That root may do everything is not among them.
func (v *View) RolePermissions(name string) (permissions []*authpb.Permission, exists bool) {
	r, exists := v.roles.Get(role{name: name})
	for _, p := range r.permissions {
		permissions = append(permissions, &authpb.Permission{PermType: p.kind, Key: []byte(p.key), RangeEnd: []byte(p.end)})
	}
	return permissions, exists
}
