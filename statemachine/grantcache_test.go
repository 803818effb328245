package statemachine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"

	"github.com/detcd/detcd/statemachine/logentry"
)

// withRoles returns a machine in which each user has each role, and role i grants the key i.
func withRoles(users, roles int) *Machine {
	m := New()
	m.auth.enabled = true
	var names []string
	for i := range roles {
		names = append(names, fmt.Sprintf("%04d", i))
		m.roles.Put(newRole(names[i], []permission{{kind: authpb.READWRITE, key: names[i]}}))
	}
	for i := range users {
		m.users.Put(user{name: fmt.Sprint(i), roles: names})
	}
	return m
}

// publishRows publishes rows that no entry has written.
func publishRows(m *Machine) *View {
	m.changed = true
	return m.Publish()
}

// mayWrite asks each permission of each role.
func mayWrite(v *View, name, key string) bool {
	roles, _ := v.UserRoles(name)
	return slices.ContainsFunc(roles, func(role string) bool {
		permissions, _ := v.RolePermissions(role)
		return slices.ContainsFunc(permissions, func(p *authpb.Permission) bool {
			return p.PermType != authpb.READ && string(p.Key) == key
		})
	})
}

// The rows change while the auth revision stays. Readers use old and new views meanwhile.
func TestGrantCache_IsNeverStale(t *testing.T) {
	const users, roles = 4, 8
	for _, capacity := range []int{20, 1000} {
		restore := grantCacheRanges.Set(capacity)
		m := withRoles(users, roles)
		rng := rand.New(rand.NewPCG(1, 2))
		name := func() string { return fmt.Sprintf("%04d", rng.IntN(roles)) }
		check := func(v *View, access func(logentry.Caller) Access) {
			for i := range users * roles {
				who, key := fmt.Sprint(i/roles), fmt.Sprintf("%04d", i%roles)
				err := access(logentry.Caller{User: who}).Write([]byte(key), nil)
				if (err == nil) != mayWrite(v, who, key) {
					t.Errorf("user %s, key %s: error %v", who, key, err)
				}
			}
		}
		var readers sync.WaitGroup
		for old := publishRows(m); m.users.Changes() < 400 && !t.Failed(); {
			if rng.IntN(2) == 0 {
				kind := authpb.Permission_Type(rng.IntN(3))
				m.roles.Put(newRole(name(), []permission{{kind: kind, key: name()}}))
			} else {
				names := []string{name(), name(), name(), name(), name(), name(), name(), name()}
				slices.Sort(names)
				m.users.Put(user{name: fmt.Sprint(rng.IntN(users)), roles: slices.Compact(names)})
			}
			v := publishRows(m)
			readers.Go(func() { check(v, v.Access) })
			check(v, m.access)
			check(old, old.Access)
			old = v
		}
		readers.Wait()
		restore()
	}
}

func TestGrantCache_IsBoundedAndMakesRoom(t *testing.T) {
	const users, roles, capacity = 100, 50, 1000
	defer grantCacheRanges.Set(capacity)()
	v := publishRows(withRoles(users, roles))
	for i := range users {
		v.merged.find(&v.tables, fmt.Sprint(i), roles)
	}
	cached := 0
	g := v.merged.current.Load()
	for i := range g.buckets {
		for m := g.buckets[i].Load(); m != nil; m = m.next {
			cached += cap(m.read) + cap(m.write)
		}
	}
	if cached < capacity/2 || cached > capacity+4*roles {
		t.Errorf("%d ranges are cached", cached)
	}
	for misses := 0; v.merged.find(&v.tables, "99", roles) == nil; misses++ {
		if misses*roles > missFactor*capacity {
			t.Fatal("idle users keep an active one out")
		}
	}
}

func TestAccess_DoesNotVisitManyRoles(t *testing.T) {
	const roles = 500
	m := withRoles(1, roles)
	for i := range roles {
		m.attach(1, fmt.Appendf(nil, "%04d", i))
	}
	a := m.access(logentry.Caller{User: "0"})
	allowed(t, "the first check", a.Read([]byte("0000"), nil))
	a.roles = slices.Repeat([]string{"unknown"}, roles) // a visit would find no permission
	allocs := testing.AllocsPerRun(5, func() { allowed(t, "the lease", a.Renew(1)) })
	if allocs > 2 {
		t.Errorf("a check allocates %v times", allocs)
	}
}

// A check skips the keys within a range, and none beyond it.
func TestAccess_FindsAForeignKeyAfterAnyNumberOfOwnOnes(t *testing.T) {
	m := withRoles(1, 1)
	m.roles.Put(newRole("0000", []permission{{authpb.WRITE, "a", "b"}, {authpb.WRITE, "c", "d"}}))
	who := logentry.Caller{User: "0"}
	m.attach(1, []byte("c"))
	m.attach(2, []byte("b"))
	for i := range 3 * maxSkippedKeys.Get() {
		m.attach(1, fmt.Append(nil, "a", i))
		allowed(t, "own keys", m.access(who).Renew(1))
		for _, foreign := range []string{"b", "d"} {
			m.attach(1, []byte(foreign))
			forbidden(t, foreign, m.access(who).Renew(1))
			m.leaseKeys.Delete(leaseKey{1, foreign})
		}
	}
}

func TestLeaseKeys_ShareOneAllocation(t *testing.T) {
	m := New()
	for i := range 1000 {
		m.attach(1, fmt.Appendf(nil, "%04d", i))
	}
	v := publishRows(m)
	if allocs := testing.AllocsPerRun(5, func() { v.LeaseKeys(1) }); allocs > 12 {
		t.Errorf("%v allocations", allocs)
	}
	keys := v.LeaseKeys(1)
	_ = append(keys[0], 'x')
	if len(keys) != 1000 || string(keys[1]) != "0001" || v.LeaseKeys(2) != nil {
		t.Errorf("%d keys, the second is %q", len(keys), keys[1])
	}
}

// Any change of a user empties the cache, and the next puts refill it while all writes wait. So
// merging must not cost much more than the visits that it replaces.
func TestGrantCache_RefillsInProportionToTheChecks(t *testing.T) {
	const users, roles, permissions = 100, 5, 1000
	m := withRoles(users, roles)
	var list []permission
	for i := range permissions {
		list = append(list, permission{kind: authpb.WRITE, key: fmt.Sprint("k", i)})
	}
	m.roles.Put(newRole("0000", list))
	merged := func(checks int) (n int) {
		for i := range checks {
			a := m.access(logentry.Caller{User: fmt.Sprint(i % users)})
			allowed(t, "a put", a.Write([]byte("k0"), nil))
		}
		g := m.merged.current.Load()
		for i := range g.buckets {
			for e := g.buckets[i].Load(); e != nil; e = e.next {
				n++
			}
		}
		return n
	}
	if n := merged(users); n > 1 {
		t.Errorf("%d checks have merged %d ranges", users, n*permissions)
	}
	if n := merged(2 * users * permissions / roles); n < users/2 {
		t.Errorf("only %d of %d busy users are merged", n, users)
	}
}
