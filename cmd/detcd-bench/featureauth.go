package main

import (
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"
)

// One user has one role with a range for each key, and the other a role for each key.
const (
	userWithRanges = "ranges"
	userWithRoles  = "roles"
	userPassword   = "benchmark"
)

func authScenarios() []scenario {
	steps := slices.Concat([]step{
		setup(func(s *session) {
			s.grant(1, longTTL)
			loadKeys(s)
			for _, name := range []string{"root", userWithRanges, userWithRoles} {
				s.addUserAndRole(&pb.AuthUserAddRequest{Name: name, Password: userPassword})
				s.grantRole(name, name)
			}
		}),
		writing("grant a range to a role", perCall, func(s *session) int {
			return s.each(s.callers, s.n, func(i int) { s.permit(userWithRanges, i) })
		}),
		writing("add a user and a role with grants", "user", func(s *session) int {
			return s.each(s.callers, s.n, func(i int) {
				name := fmt.Sprint("user", i)
				s.addUserAndRole(&pb.AuthUserAddRequest{
					Name: name, Options: &authpb.UserAddOptions{NoPassword: true}})
				s.permit(name, i)
				s.grantRole(userWithRoles, name)
			})
		}),
		setup(func(s *session) { s.must(s.auth().AuthEnable(s.ctx, &pb.AuthEnableRequest{})) }),
		uncounted(writing("first login", perCall, func(s *session) int { return s.logIn("root") })),
		reading("repeated login", perCall, func(s *session) int { return s.logIn("root") }),
	}, userSteps(userWithRanges), userSteps(userWithRoles))
	return []scenario{
		{name: "auth", size: 50, steps: steps},
		{name: "JWT", size: 50, steps: steps, tls: true, // for its key
			flags: "--auth-token=jwt,priv-key=$DIR/key.pem,sign-method=ES256,ttl=1h"},
	}
}

// userSteps makes calls as a user. A call that uses a lease checks the permission for all its keys.
func userSteps(user string) []step {
	suffix := ", user with many " + user
	return []step{
		setup(func(s *session) {
			s.logIn(user)
			s.attach(s.n, 1)
		}),
		reading("get"+suffix, perCall, getKeys),
		reading("keep-alive of a lease with many keys"+suffix, perKey, func(s *session) int {
			return s.n * s.renew(1, 1)
		}),
		writing("put with that lease"+suffix, perKey, func(s *session) int {
			return s.n * s.calls(1, 5000/s.n, func(i int) {
				s.must(s.kv.Put(s.ctx, s.leased(i, 1)))
			})
		}),
		writing("put"+suffix, perCall, putKeys),
	}
}

func (s *session) auth() pb.AuthClient { return pb.NewAuthClient(s.conn) }

func (s *session) addUserAndRole(user *pb.AuthUserAddRequest) {
	s.must(s.auth().UserAdd(s.ctx, user))
	s.must(s.auth().RoleAdd(s.ctx, &pb.AuthRoleAddRequest{Name: user.Name}))
}

func (s *session) grantRole(user, role string) {
	s.must(s.auth().UserGrantRole(s.ctx, &pb.AuthUserGrantRoleRequest{User: user, Role: role}))
}

// permit grants the prefix of key i to a role.
func (s *session) permit(role string, i int) {
	s.must(s.auth().RoleGrantPermission(s.ctx, &pb.AuthRoleGrantPermissionRequest{
		Name: role,
		Perm: &authpb.Permission{
			PermType: authpb.Permission_READWRITE, Key: s.key(i), RangeEnd: prefixEnd(s.key(i))},
	}))
}

// logIn makes later calls as a user. It returns 1.
func (s *session) logIn(user string) int {
	request := &pb.AuthenticateRequest{Name: user, Password: userPassword}
	token := s.must(s.auth().Authenticate(s.ctx, request)).Token
	s.conn.token = metadata.Pairs("token", token)
	return 1
}
