package actor

import (
	"encoding/base64"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// administrator creates users and roles, enables authentication, and keeps changing them during the
// fault phase. Afterwards it restores staff's permissions.
type administrator struct {
	*client.Client
	actors *Actors
	// nonRoot sends the same requests without the permission for them.
	nonRoot      *client.Client
	granted      []*pb.AuthRoleGrantPermissionRequest
	sharedKeyRNG *prng.Source // draws permissions for sharedLeaseKeys
	passwordRNG  *prng.Source // draws how a password is changed
	mistakeRNG   *prng.Source
	// settling is set when the final changes start, after all faults, and settled when they are
	// done.
	settling, settled bool
}

// addAdministrator adds one to the runs that have users.
func addAdministrator(a *Actors) {
	if !a.Setup.Users {
		return
	}
	admin := &administrator{Client: a.Add(), actors: a, nonRoot: a.Add(), sharedKeyRNG: a.World.Stream("permissions of coowners")}
	admin.passwordRNG = a.World.Stream("password changes")
	admin.mistakeRNG = a.World.Stream("administrator's mistakes")
	a.ActAs(&admin.Connection, "administrator", client.RootUser)
	a.ActAs(&admin.nonRoot.Connection, "pretender", append([]string{client.StaffUser}, client.Guests...)...)
	admin.nonRoot.Done = func(bool) {}
	a.Unsettled = append(a.Unsettled, func() string {
		if admin.settled {
			return ""
		}
		return "the administrator is still changing users"
	})
	a.Pause(admin.Rand.Duration(0, 5*time.Second), func() {
		admin.runSteps(admin.setupSteps(true), admin.scheduleNext)
	})
}

// roleOf returns a user's initial role.
func roleOf(user string) string { return user + "'s" }

func (a *administrator) drawPassword() string {
	return client.Passwords[a.Rand.Intn(len(client.Passwords))]
}

// setupSteps returns the requests that create the initial users and roles, from any state.
func (a *administrator) setupSteps(enableAuth bool) []proto.Message {
	steps := []proto.Message{
		&pb.AuthUserAddRequest{Name: client.RootUser, Password: a.drawPassword()},
		&pb.AuthUserGrantRoleRequest{User: client.RootUser, Role: client.RootUser},
		&pb.AuthUserAddRequest{Name: client.StaffUser, Password: a.drawPassword()},
		&pb.AuthRoleAddRequest{Name: client.StaffUser},
		&pb.AuthRoleGrantPermissionRequest{Name: client.StaffUser, Perm: &authpb.Permission{PermType: authpb.Permission_READWRITE, Key: []byte{0}, RangeEnd: []byte{0}}},
		&pb.AuthUserGrantRoleRequest{User: client.StaffUser, Role: client.StaffUser},
	}
	for _, g := range client.Guests {
		steps = append(steps, &pb.AuthUserAddRequest{Name: g, Password: a.drawPassword()}, &pb.AuthRoleAddRequest{Name: roleOf(g)}, a.drawGrant(roleOf(g)),
			a.drawGrant(roleOf(g)), // checks of several permissions differ where these overlap
			&pb.AuthUserGrantRoleRequest{User: g, Role: roleOf(g)})
	}
	if enableAuth {
		return append(steps, &pb.AuthEnableRequest{})
	}
	return append(steps, &pb.AuthDisableRequest{})
}

// runSteps sends requests in order, and retries each until its outcome is certain.
func (a *administrator) runSteps(steps []proto.Message, done func()) {
	if a.Run.Healed && !a.settling {
		a.settle()
		return
	}
	if len(steps) == 0 {
		done()
		return
	}
	a.send(steps[0], func(certain bool) {
		pause := 200 * time.Millisecond // it may have to log in
		if certain {
			steps = steps[1:]
			pause = 50 * time.Millisecond
		}
		a.Run.World.After(a.Rand.Duration(pause/10, pause), world.Client, func() { a.runSteps(steps, done) })
	})
}

// send sends one request. certain reports whether it was applied.
func (a *administrator) send(m proto.Message, done func(certain bool)) {
	if a.Rand.Permille(200) {
		a.SwitchEndpoint()
	}
	var op int
	r := a.Run
	a.Done = func(ok bool) {
		o := &r.History[op]
		if ok {
			a.recordPassword(m)
		} else if o.Index == 0 {
			a.SwitchEndpoint()
		}
		// A refusal at apply time is final: the user already exists, or does not.
		done(ok || o.Outcome == observed.Rejected && o.Index > 0 &&
			!client.OfIdentity(o.Err))
	}
	op = a.Send(m)
}

// recordPassword shares a new password with all clients.
func (a *administrator) recordPassword(m proto.Message) {
	switch r := m.(type) {
	case *pb.AuthUserAddRequest:
		a.Run.Passwords[r.GetName()] = r.GetPassword()
	case *pb.AuthUserChangePasswordRequest:
		a.Run.Passwords[r.GetName()] = r.GetPassword()
		for _, password := range client.Passwords {
			if r.GetHashedPassword() == encodedHash(password) {
				a.Run.Passwords[r.GetName()] = password
			}
		}
	}
}

func (a *administrator) scheduleNext() {
	r := a.Run
	maxDelay := 2 * time.Second
	if a.Rand.Permille(200) {
		maxDelay = 6 * time.Second
	}
	r.Pause(a.Rand.Duration(0, maxDelay), func() {
		switch {
		case r.Healed:
			a.settle()
		case r.HistoryFull():
			a.scheduleNext()
		default:
			a.act()
		}
	})
}

// settle restores the permissions that the later phases need.
func (a *administrator) settle() {
	a.settling = true
	a.runSteps(a.setupSteps(a.Rand.Permille(700)), func() { a.settled = true })
}

// act makes one change, or a few related ones.
func (a *administrator) act() {
	var steps []proto.Message
	for _, step := range a.drawChanges() {
		if steps = append(steps, step); a.actors.shouldRepeat() {
			steps = append(steps, proto.Clone(step))
		}
	}
	if nonRoot := a.nonRoot; len(steps) > 0 && nonRoot.Op < 0 && a.Rand.Permille(400) {
		nonRoot.SwitchEndpoint()
		nonRoot.Send(proto.Clone(steps[a.Rand.Intn(len(steps))]))
	}
	a.runSteps(steps, a.scheduleNext)
}

// drawChanges draws a change or a query.
func (a *administrator) drawChanges() (steps []proto.Message) {
	c := a.Rand
	g := client.Guests[c.Intn(len(client.Guests))]
	other := client.Guests[c.Intn(len(client.Guests))]
	switch c.Weighted([]int{8, 8, 4, 4, 4, 2, 2, 2, 3, 4}) {
	case 0:
		steps = append(steps, a.drawGrant(roleOf(g)))
	case 1:
		if n := len(a.granted); n > 0 {
			old := a.granted[c.Intn(n)]
			steps = append(steps, &pb.AuthRoleRevokePermissionRequest{Role: old.GetName(), Key: old.GetPerm().GetKey(), RangeEnd: old.GetPerm().GetRangeEnd()})
		}
	case 2:
		steps = append(steps, &pb.AuthUserGrantRoleRequest{User: g, Role: roleOf(other)})
	case 3:
		steps = append(steps, &pb.AuthUserRevokeRoleRequest{Name: g, Role: roleOf(other)})
	case 4:
		name := append([]string{client.RootUser, client.StaffUser}, client.Guests...)[c.Intn(2+len(client.Guests))]
		steps = append(steps, a.passwordChanges(name)...)
	case 5:
		steps = append(steps, &pb.AuthUserDeleteRequest{Name: g}, a.drawUserAdd(g), &pb.AuthUserGrantRoleRequest{User: g, Role: roleOf(g)})
	case 6:
		for _, user := range client.Guests { // the deletion must revoke it from all
			steps = append(steps, &pb.AuthUserGrantRoleRequest{User: user, Role: roleOf(g)})
		}
		steps = append(steps, &pb.AuthRoleDeleteRequest{Role: roleOf(g)}, &pb.AuthRoleAddRequest{Name: roleOf(g)}, a.drawGrant(roleOf(g)), &pb.AuthUserGrantRoleRequest{User: g, Role: roleOf(g)})
	case 7:
		steps = append(steps, &pb.AuthDisableRequest{}, a.drawQuery(), &pb.AuthEnableRequest{})
	case 8:
		steps = append(steps, &pb.AuthUserRevokeRoleRequest{Name: client.StaffUser, Role: client.StaffUser}, a.drawQuery(), &pb.AuthUserGrantRoleRequest{User: client.StaffUser, Role: client.StaffUser})
	case 9:
		steps = append(steps, a.drawQuery())
	}
	if a.mistakeRNG.Permille(300) { // the model judges only the state that some response shows
		steps = append(steps, &pb.AuthUserGetRequest{Name: g}, &pb.AuthUserGetRequest{Name: other},
			&pb.AuthRoleGetRequest{Role: roleOf(g)})
	}
	if a.mistakeRNG.Permille(300) {
		// While authentication is off, root could delete itself.
		steps = append(steps, &pb.AuthEnableRequest{}, oneOf(a.mistakeRNG, mistakes(g)...))
	}
	return steps
}

// mistakes returns requests that the model refuses, or that change nothing of importance.
func mistakes(guest string) []proto.Message {
	const missing = "missing"
	read := &authpb.Permission{Key: []byte("a")}
	return []proto.Message{
		&pb.AuthUserAddRequest{Password: client.Passwords[0]},
		&pb.AuthUserGetRequest{Name: missing},
		&pb.AuthUserGrantRoleRequest{User: missing, Role: roleOf(guest)},
		&pb.AuthUserGrantRoleRequest{User: guest, Role: missing},
		&pb.AuthUserRevokeRoleRequest{Name: missing, Role: roleOf(guest)},
		&pb.AuthRoleAddRequest{},
		&pb.AuthRoleGetRequest{Role: missing},
		&pb.AuthRoleGetRequest{Role: client.RootUser},
		&pb.AuthRoleDeleteRequest{Role: client.RootUser},
		&pb.AuthRoleGrantPermissionRequest{Name: roleOf(guest)},
		&pb.AuthRoleGrantPermissionRequest{Name: missing, Perm: read},
		&pb.AuthUserDeleteRequest{Name: client.RootUser},
		&pb.AuthUserRevokeRoleRequest{Name: client.RootUser, Role: client.RootUser},
	}
}

// passwordChanges returns requests that set a user's password, sometimes by its hash. A guest may
// be locked out first.
func (a *administrator) passwordChanges(name string) []proto.Message {
	r := &pb.AuthUserChangePasswordRequest{Name: name, Password: a.drawPassword()}
	r.HashedPassword = a.drawForgedHash()
	if a.passwordRNG.Permille(400) {
		r.HashedPassword = encodedHash(r.Password)
		r.Password = ""
	}
	if slices.Contains(client.Guests, name) && a.passwordRNG.Permille(300) {
		return []proto.Message{&pb.AuthUserChangePasswordRequest{Name: name}, r}
	}
	return []proto.Message{r}
}

func encodedHash(password string) string {
	return base64.StdEncoding.EncodeToString([]byte(model.HashPassword(password)))
}

// drawUserAdd returns a request that adds a user, sometimes without a password.
func (a *administrator) drawUserAdd(name string) *pb.AuthUserAddRequest {
	if a.Rand.Permille(150) {
		return &pb.AuthUserAddRequest{Name: name, Options: &authpb.UserAddOptions{NoPassword: true}}
	}
	r := &pb.AuthUserAddRequest{Name: name, Password: a.drawPassword(), HashedPassword: a.drawForgedHash()}
	if a.passwordRNG.Permille(200) { // as some tools add a certificate's user
		return &pb.AuthUserAddRequest{Name: name}
	}
	return r
}

// drawForgedHash sometimes returns a hash to send with a password. Members must compute their own.
func (a *administrator) drawForgedHash() string {
	if a.Rand.Permille(200) {
		return model.HashPassword("")
	}
	return ""
}

// drawQuery draws a read of users or roles.
func (a *administrator) drawQuery() proto.Message {
	g := client.Guests[a.Rand.Intn(len(client.Guests))]
	switch a.Rand.Intn(5) {
	case 0:
		return &pb.AuthStatusRequest{}
	case 1:
		return &pb.AuthUserListRequest{}
	case 2:
		return &pb.AuthRoleListRequest{}
	case 3:
		return &pb.AuthUserGetRequest{Name: g}
	}
	return &pb.AuthRoleGetRequest{Role: roleOf(g)}
}

// drawGrant draws a role's read or write permission for a key range.
func (a *administrator) drawGrant(role string) *pb.AuthRoleGrantPermissionRequest {
	c := a.Rand
	group := []string{"a", "b", "z", leaseGroup, client.LockGroup}[c.Weighted([]int{3, 2, 7, 1, 1})]
	key := func(n int) []byte { return fmt.Appendf(nil, "%s/%02d", group, n) }
	p := &authpb.Permission{PermType: authpb.Permission_Type(c.Weighted([]int{3, 5, 4})), Key: []byte(group + "/"), RangeEnd: []byte(group + "0")}
	switch c.Weighted([]int{4, 2, 2, 1, 1}) {
	case 1:
		p.Key = key(c.Intn(6))
		p.RangeEnd = nil
	case 2:
		p.Key = key(c.Intn(4))
		p.RangeEnd = key(c.Intn(8)) // possibly empty
	case 3:
		p.Key = key(c.Intn(3))
		p.RangeEnd = []byte{0}
	case 4:
		p.Key = []byte{0}
		p.RangeEnd = []byte{0}
	}
	if a.sharedKeyRNG.Permille(400) {
		p.Key = []byte(sharedLeaseKeys[a.sharedKeyRNG.Intn(len(sharedLeaseKeys))])
		p.RangeEnd = nil
	}
	r := &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: p}
	a.granted = append(a.granted, r)
	return r
}
