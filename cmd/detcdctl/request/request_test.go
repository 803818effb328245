package request

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// withFlags is a command with flags.
type withFlags interface{ Register(*pflag.FlagSet) }

// parsed has the flags among args parsed, and returns the other arguments.
func parsed(t *testing.T, f withFlags, args []string) []string {
	t.Helper()
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.Register(fs)
	if err := fs.Parse(args); err != nil {
		t.Fatal(err)
	}
	return fs.Args()
}

// command reads one command line into a request.
type command func(t *testing.T, args []string) (proto.Message, error)

func plain[R proto.Message](parse func([]string) (R, error)) command {
	return func(_ *testing.T, args []string) (proto.Message, error) { return parse(args) }
}

// requester is a command with flags that makes a request.
type requester[R proto.Message] interface {
	withFlags
	Request(args []string) (R, error)
}

func flagged[F requester[R], R proto.Message](fresh func() F) command {
	return func(t *testing.T, args []string) (proto.Message, error) {
		f := fresh()
		return f.Request(parsed(t, f, args))
	}
}

// fresh makes flags that no line was parsed into yet.
func fresh[F any]() *F { return new(F) }

// typed is a person or a script that gives a password.
func typed(user string, interactive bool) (string, error) {
	if user == "silent" {
		return "", errors.New("no answer")
	}
	return fmt.Sprintf("%s's, interactive: %t", user, interactive), nil
}

// commands are those that make one request, by the words that they begin with.
var commands = map[string]command{
	"lease grant":            plain(LeaseGrant),
	"lease revoke":           plain(LeaseRevoke),
	"lease timetolive":       flagged(fresh[LeaseTimeToLive]),
	"lease keep-alive":       flagged(fresh[LeaseKeepAlive]),
	"auth enable":            plain(AuthEnable),
	"auth disable":           plain(AuthDisable),
	"auth status":            plain(AuthStatus),
	"user get":               flagged(fresh[UserGet]),
	"user delete":            plain(UserDelete),
	"user list":              plain(UserList),
	"user grant-role":        plain(UserGrantRole),
	"user revoke-role":       plain(UserRevokeRole),
	"role add":               plain(RoleAdd),
	"role delete":            plain(RoleDelete),
	"role get":               plain(RoleGet),
	"role list":              plain(RoleList),
	"role grant-permission":  flagged(fresh[RoleGrant]),
	"role revoke-permission": flagged(fresh[RoleRevoke]),
	"member list":            flagged(fresh[MemberList]),
	"member add":             flagged(fresh[MemberAdd]),
	"member update":          flagged(fresh[MemberUpdate]),
	"member remove":          plain(MemberRemove),
	"member promote":         plain(MemberPromote),
	"alarm list":             plain(AlarmList),
	"alarm disarm":           plain(AlarmDisarm),
	"compaction":             flagged(fresh[Compaction]),
	"move-leader":            plain(MoveLeader),
	"downgrade validate":     plain(DowngradeValidate),
	"downgrade enable":       plain(DowngradeEnable),
	"downgrade cancel":       plain(DowngradeCancel),
	"user add": func(t *testing.T, args []string) (proto.Message, error) {
		var f UserAdd
		return f.Request(parsed(t, &f, args), typed)
	},
	"user passwd": func(t *testing.T, args []string) (proto.Message, error) {
		var f UserPassword
		return f.Request(parsed(t, &f, args), typed)
	},
	"role can": func(t *testing.T, args []string) (proto.Message, error) {
		var f RoleCan
		user, p, err := f.Permission(parsed(t, &f, args))
		return &pb.AuthRoleGrantPermissionRequest{Name: user, Perm: p}, err
	},
}

// run reads a line as one of the commands.
func run(t *testing.T, line string) (proto.Message, error) {
	t.Helper()
	words, err := Words(line)
	if err != nil {
		t.Fatal(err)
	}
	for n := 2; n > 0; n-- {
		if n <= len(words) && commands[strings.Join(words[:n], " ")] != nil {
			return commands[strings.Join(words[:n], " ")](t, words[n:])
		}
	}
	t.Fatalf("no such command: %s", line)
	return nil, nil
}

func TestRequest_OfEachCommand(t *testing.T) {
	permission := func(kind authpb.Permission_Type, key, end string) *authpb.Permission {
		return &authpb.Permission{PermType: kind, Key: []byte(key), RangeEnd: []byte(end)}
	}
	read, write, both := authpb.Permission_READ, authpb.Permission_WRITE, authpb.Permission_READWRITE
	userAdd := func(name, password string, without bool) *pb.AuthUserAddRequest {
		return &pb.AuthUserAddRequest{Name: name, Password: password, Options: &authpb.UserAddOptions{NoPassword: without}}
	}
	granted := func(name string, p *authpb.Permission) *pb.AuthRoleGrantPermissionRequest {
		return &pb.AuthRoleGrantPermissionRequest{Name: name, Perm: p}
	}
	urls := []string{"http://a:1", "http://b:2"}
	for line, want := range map[string]proto.Message{
		`lease grant 60`:             &pb.LeaseGrantRequest{TTL: 60},
		`lease revoke 1f`:            &pb.LeaseRevokeRequest{ID: 31},
		`lease timetolive 1f`:        &pb.LeaseTimeToLiveRequest{ID: 31},
		`lease timetolive 1f --keys`: &pb.LeaseTimeToLiveRequest{ID: 31, Keys: true},
		`lease keep-alive --once 1f`: &pb.LeaseKeepAliveRequest{ID: 31},

		`auth enable`:  &pb.AuthEnableRequest{},
		`auth disable`: &pb.AuthDisableRequest{},
		`auth status`:  &pb.AuthStatusRequest{},

		`user add a:b:c`:                      userAdd("a", "b:c", false),
		`user add a:`:                         userAdd("a", "", false),
		`user add a --new-user-password=p`:    userAdd("a", "p", false),
		`user add a:b --new-user-password=p`:  userAdd("a:b", "p", false),
		`user add a:b --no-password`:          userAdd("a:b", "", true),
		`user add a`:                          userAdd("a", "a's, interactive: true", false),
		`user add a --interactive=false`:      userAdd("a", "a's, interactive: false", false),
		`user passwd a:b`:                     &pb.AuthUserChangePasswordRequest{Name: "a:b", Password: "a:b's, interactive: true"},
		`user get a --detail`:                 &pb.AuthUserGetRequest{Name: "a"},
		`user delete a`:                       &pb.AuthUserDeleteRequest{Name: "a"},
		`user list`:                           &pb.AuthUserListRequest{},
		`user grant-role a r`:                 &pb.AuthUserGrantRoleRequest{User: "a", Role: "r"},
		`user revoke-role a r`:                &pb.AuthUserRevokeRoleRequest{Name: "a", Role: "r"},
		`role add r`:                          &pb.AuthRoleAddRequest{Name: "r"},
		`role delete r`:                       &pb.AuthRoleDeleteRequest{Role: "r"},
		`role get r`:                          &pb.AuthRoleGetRequest{Role: "r"},
		`role list`:                           &pb.AuthRoleListRequest{},
		`role grant-permission r read k`:      granted("r", permission(read, "k", "")),
		`role grant-permission r WRITE k l`:   granted("r", permission(write, "k", "l")),
		`role can a Write k --from-key`:       granted("a", permission(write, "k", "\x00")),
		`role revoke-permission r k --prefix`: &pb.AuthRoleRevokePermissionRequest{Role: "r", Key: []byte("k"), RangeEnd: []byte("l")},

		// The empty key is the first one there is, and an end after it is passed over.
		`role grant-permission r readwrite "" --prefix`: granted("r", permission(both, "\x00", "\x00")),
		`role grant-permission r read "" --from-key`:    granted("r", permission(read, "\x00", "\x00")),
		`role grant-permission r read ""`:               granted("r", permission(read, "\x00", "")),

		`member list`:                 &pb.MemberListRequest{Linearizable: true},
		`member list --consistency=s`: &pb.MemberListRequest{},
		`member add m --peer-urls=` + strings.Join(urls, ","):           &pb.MemberAddRequest{PeerURLs: urls},
		`member add m --learner --peer-urls=` + strings.Join(urls, ","): &pb.MemberAddRequest{PeerURLs: urls, IsLearner: true},
		`member add m --promote --peer-urls=` + strings.Join(urls, ","): &pb.MemberAddRequest{PeerURLs: urls, IsLearner: true},
		`member update ff --peer-urls=` + strings.Join(urls, ","):       &pb.MemberUpdateRequest{ID: 255, PeerURLs: urls},
		`member remove 8e9e05c52164694d`:                                &pb.MemberRemoveRequest{ID: 0x8e9e05c52164694d},
		`member promote ff`:                                             &pb.MemberPromoteRequest{ID: 255},

		`alarm list`:              &pb.AlarmRequest{Action: pb.AlarmRequest_GET},
		`alarm disarm`:            &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE},
		`compaction 7`:            &pb.CompactionRequest{Revision: 7},
		`compaction 7 --physical`: &pb.CompactionRequest{Revision: 7, Physical: true},
		`move-leader ff`:          &pb.MoveLeaderRequest{TargetID: 255},
		`downgrade validate 3.6`:  &pb.DowngradeRequest{Action: pb.DowngradeRequest_VALIDATE, Version: "3.6"},
		`downgrade enable 3.6`:    &pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: "3.6"},
		`downgrade cancel`:        &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL},
	} {
		if got, err := run(t, line); err != nil || !proto.Equal(got, want) {
			t.Errorf("%s: %v, %v, want %v", line, got, err, want)
		}
	}
}

// The texts and exit codes are etcdctl's, which cmd/detcdctl compares with. Here are those that its
// scripts leave out, and where two things are wrong.
func TestRequest_SaysWhatIsWrong(t *testing.T) {
	for line, want := range map[string]string{
		`lease grant`:                   `128 lease grant command needs TTL argument`,
		`lease grant 1m`:                `128 bad TTL (strconv.ParseInt: parsing "1m": invalid syntax)`,
		`lease revoke xyz`:              `128 bad lease ID arg (strconv.ParseInt: parsing "xyz": invalid syntax), expecting ID in Hex`,
		`auth enable x`:                 `128 auth enable command does not accept any arguments`,
		`user add`:                      `128 user add command requires user name as its argument`,
		`user add :p`:                   `128 empty user name is not allowed`,
		`user add silent`:               `0 no answer`,
		`user passwd silent`:            `0 no answer`,
		`user list x`:                   `128 user list command requires no arguments`,
		`role grant-permission r all k`: `128 invalid permission type: all`,
		`role grant-permission r read k l --prefix`:      `128 unexpected endkey argument with --prefix flag`,
		`role revoke-permission r k l --from-key`:        `128 unexpected endkey argument with --from-key flag`,
		`role revoke-permission r k --from-key --prefix`: `128 --from-key and --prefix flags are mutually exclusive`,
		`role can a readwrite k`:                         `128 expected read or write, got "readwrite"`,
		`role can a read`:                                `128 role can command requires user name, read or write, and key [endkey] as its argument`,
		`member list --consistency=x`:                    `4 unknown consistency flag "x"`,
		`member add m http://a:1`:                        `128 too many arguments, did you mean --peer-urls=http://a:1`,
		`member add m`:                                   `128 member peer urls not provided`,
		`member update zz`:                               `128 bad member ID arg (strconv.ParseUint: parsing "zz": invalid syntax), expecting ID in Hex`,
		`member update ff`:                               `128 member peer urls not provided`,
		`alarm disarm x`:                                 `128 alarm disarm command accepts no arguments`,
		`compaction last`:                                `1 strconv.ParseInt: parsing "last": invalid syntax`,
		`move-leader zz`:                                 `128 strconv.ParseUint: parsing "zz": invalid syntax`,
		`downgrade enable`:                               `128 TARGET_VERSION not provided`,
		`downgrade enable 3.6 3.5`:                       `128 too many arguments`,
		`downgrade enable ""`:                            `128 target version not provided`,
	} {
		_, err := run(t, line)
		code := 0 // of an error that is not about the arguments
		if wrong := (*Error)(nil); errors.As(err, &wrong) {
			code = wrong.Code
		}
		if got := fmt.Sprintf("%d %v", code, err); got != want {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
}

func TestLock_Arguments(t *testing.T) {
	var f Lock
	if err := f.Arguments(parsed(t, &f, []string{"--ttl=3", "l", "--", "sh", "-c", "x"})); err != nil {
		t.Fatal(err)
	}
	if f.TTL != 3 || f.Name != "l" || strings.Join(f.Command, " ") != "sh -c x" {
		t.Errorf("%+v", f)
	}
	if err := f.Arguments(nil); err == nil {
		t.Error("a lock needs no name")
	}
}

func TestElect_Arguments(t *testing.T) {
	for line, want := range map[string]string{
		`e me`:    `{Listen:false Name:e Proposal:me} <nil>`,
		`e -l`:    `{Listen:true Name:e Proposal:} <nil>`,
		``:        `{Listen:false Name: Proposal:} elect takes one election name argument and an optional proposal argument`,
		`e`:       `{Listen:false Name: Proposal:} no proposal argument but -l not set`,
		`e me -l`: `{Listen:true Name: Proposal:} proposal given but -l is set`,
	} {
		var f Elect
		err := f.Arguments(parsed(t, &f, strings.Fields(line)))
		if got := fmt.Sprintf("%+v %v", f, err); got != want {
			t.Errorf("elect %s: %s, want %s", line, got, want)
		}
	}
}
