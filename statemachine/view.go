package statemachine

import (
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/statemachine/inspect"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/table"
)

// View is an immutable snapshot of the state at one applied entry. Any goroutine may read it while
// it is pinned, and compaction removes nothing from a pinned view. Results share its memory, and
// must not be modified. Keys and values stay valid after Release.
type View struct {
	pins atomic.Int64

	head
	keys  mvcc.View
	store *store.Store // for reading values
	tables
	totals table.Totals        // of the tables
	usage  *inspect.UsageCache // the machine's
	merged *grantCache         // the machine's
}

// Publish returns a view of everything applied so far, in O(1). The machine keeps it pinned until
// the next view is published. If nothing has changed, it returns the previous view.
func (m *Machine) Publish() *View {
	old := m.published
	if old != nil && !m.changed {
		return old
	}
	v := &View{
		head: m.head, keys: m.keys.Publish(), store: m.store, tables: m.tables, totals: m.totals,
		usage: m.usage, merged: m.merged,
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

// Unpublished reports whether an entry or CompactStep has changed the state since the last Publish.
func (m *Machine) Unpublished() bool { return m.changed }

// Published returns the view of the last Publish.
func (m *Machine) Published() *View { return m.published }

// sweepViews forgets the unpinned views, which can never be pinned again.
func (m *Machine) sweepViews() {
	m.pinned = slices.DeleteFunc(m.pinned, func(v *View) bool { return v.pins.Load() == 0 })
	m.pinnedAtSweep = len(m.pinned)
}

// PinnedViews returns the number of views in use besides the published one, and the applied index
// of the oldest view in use.
func (m *Machine) PinnedViews() (others int, oldest uint64) {
	m.sweepViews()
	return len(m.pinned) - 1, m.pinned[0].index
}

// Retire releases the published view of a machine that has been replaced, and reports whether all
// readers have finished. No entry may be applied afterwards.
func (m *Machine) Retire() (drained bool) {
	if m.published != nil {
		m.published.Release()
		m.published = nil
	}
	m.sweepViews()
	return len(m.pinned) == 0
}

// Acquire pins the view. It fails if the last pin was released; use the newer view then.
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

// Release releases one pin. The caller must not read the view afterwards.
func (v *View) Release() {
	if v.pins.Add(-1) < 0 {
		panic("statemachine: a view was released more often than acquired")
	}
}

// Applied returns the view's last applied entry.
func (v *View) Applied() (index, term uint64) { return v.index, v.term }

// Revision returns the view's current revision.
func (v *View) Revision() int64 { return v.keys.Revision() }

// CompactRevision returns the oldest readable revision or, as in etcd, -1 before any compaction.
func (v *View) CompactRevision() int64 { return v.keys.CompactRevision() }

// Sizes returns the bytes of the encoded versions, keys and table rows, with a fixed overhead for
// each. total and inUse are equal: versions that compaction removes leave no free space behind.
func (v *View) Sizes() (total, inUse int64) { return v.size(), v.size() }

// PinnedBytes estimates the part of Sizes that is compacted, and kept only for older views.
func (v *View) PinnedBytes() int64 { return v.keys.Pinned() }

// MaxPinFactor is the multiple of the quota up to which pinned versions can grow a store.
const MaxPinFactor = 4

// QuotaBytes returns the size that counts towards the quota. It excludes PinnedBytes, or a backup
// or a new member would stop writes. MaxPinFactor bounds the cost of a reader that never ends. The
// result differs between members, so applying an entry must not depend on it.
func (v *View) QuotaBytes() int64 { return max(v.size()-v.PinnedBytes(), v.size()/MaxPinFactor) }

func (v *View) size() int64 { return v.keys.Bytes() + v.totals.Bytes() }

// Dropped returns the number of versions that compaction has removed from this machine. It is not
// replicated, as members remove them at their own pace.
func (v *View) Dropped() uint64 { return v.keys.Dropped() }

// Members returns the cluster's members, sorted by id.
func (v *View) Members() []logentry.MemberInfo { return v.members.Rows() }

// Member returns one member.
func (v *View) Member(id logentry.MemberID) (logentry.MemberInfo, bool) {
	return v.members.Get(logentry.MemberInfo{ID: id})
}

// Removed reports whether the member with this id was removed. Its id is never reused.
func (v *View) Removed(id logentry.MemberID) bool { return v.removed.Has(id) }

// RemovedMembers returns the ids of all removed members.
func (v *View) RemovedMembers() []logentry.MemberID { return v.removed.Rows() }

// PBMembers returns the members as the Cluster service lists them.
func (v *View) PBMembers() []*pb.Member { return pbMembers(v.members.Rows()) }

// Alarms returns the active alarms, sorted by type and member.
func (v *View) Alarms() []*pb.AlarmMember {
	return alarmMembers(v.alarms.Rows(), pb.AlarmType_NONE)
}

// ConfState is like Machine.ConfState.
func (v *View) ConfState() []byte { return v.confState }

// ClusterVersion is like Machine.ClusterVersion.
func (v *View) ClusterVersion() string { return v.clusterVersion }

// Downgrade returns the cluster's downgrade state.
func (v *View) Downgrade() Downgrade { return v.downgrade }

// Lease returns a granted lease.
func (v *View) Lease(id int64) (logentry.Lease, bool) {
	return v.leases.Get(logentry.Lease{ID: id})
}

// LeaseCount returns the number of granted leases.
func (v *View) LeaseCount() int { return v.leases.Len() }

// Leases calls f with each lease in order of ids until it returns false.
func (v *View) Leases(f func(logentry.Lease) bool) { v.leases.Scan(f) }

// LeasesFrom calls f with each lease whose id is from or more, in order, until it returns false.
func (v *View) LeasesFrom(from int64, f func(logentry.Lease) bool) {
	v.leases.Ascend(logentry.Lease{ID: from}, f)
}

// LeaseKeys returns the sorted keys attached to a lease. They must not be modified.
func (v *View) LeaseKeys(id int64) (keys [][]byte) {
	n := 0
	v.eachLeaseKey(id, func(string) { n++ })
	keys = slices.Grow(keys, n)
	v.eachLeaseKey(id, func(key string) { keys = append(keys, store.KeyBytes(key)) })
	return keys
}

// LeaseKeysFit reports whether a lease has at most maxKeys keys, of at most maxBytes in all. It
// visits no more than that.
func (v *View) LeaseKeysFit(id int64, maxKeys, maxBytes int) bool {
	v.leaseKeys.Ascend(leaseKey{lease: id}, func(k leaseKey) bool {
		if k.lease == id {
			maxKeys--
			maxBytes -= len(k.key)
		}
		return k.lease == id && min(maxKeys, maxBytes) >= 0
	})
	return min(maxKeys, maxBytes) >= 0
}

// Auth returns whether authentication is enabled, and the auth revision, which starts at 1.
func (v *View) Auth() (enabled bool, revision uint64) { return v.auth.enabled, v.auth.revision }

// Users returns the sorted names of all users.
func (v *View) Users() (names []string) {
	v.users.Scan(func(u user) bool {
		names = append(names, u.name)
		return true
	})
	return names
}

// UserRoles returns a user's sorted roles.
func (v *View) UserRoles(name string) (roles []string, exists bool) {
	u, exists := v.users.Get(user{name: name})
	return u.roles, exists
}

// PasswordHash returns a user's bcrypt hash. It is empty if the user has no password.
func (v *View) PasswordHash(name string) (hash []byte, exists bool) {
	u, exists := v.users.Get(user{name: name})
	return u.hash, exists
}

// Roles returns the sorted names of all roles.
func (v *View) Roles() (names []string) {
	v.roles.Scan(func(r role) bool {
		names = append(names, r.name)
		return true
	})
	return names
}

// RolePermissions returns a role's permissions by key, without the implicit ones of root.
func (v *View) RolePermissions(name string) (permissions []*authpb.Permission, exists bool) {
	r, exists := v.roles.Get(role{name: name})
	for _, p := range r.permissions {
		permissions = append(permissions, &authpb.Permission{PermType: p.kind, Key: []byte(p.key), RangeEnd: []byte(p.end)})
	}
	return permissions, exists
}
