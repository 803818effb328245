package apiserver

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/apiserver/apitest"
)

// testName is every key, user and role of a request, and secret is every other text.
const testName, secret = "app", "TOPSECRET"

// logCases classifies every RPC. Add a new one here, and to describe in package requestlog.
var logCases = []struct {
	writes, hasKeys bool
	methods         string
}{
	{true, true, `KV/Put KV/DeleteRange KV/Txn Lock/Lock Lock/Unlock Election/Campaign
		Election/Proclaim Election/Resign`},
	{false, true, `KV/Range KV/RangeStream Watch/Watch Election/Leader Election/Observe
		Inspect/Usage Inspect/Find Inspect/History`},
	{true, false, `KV/Compact Lease/LeaseGrant Lease/LeaseRevoke Maintenance/Alarm
		Maintenance/Defragment Maintenance/MoveLeader Maintenance/Downgrade Cluster/MemberAdd
		Cluster/MemberRemove Cluster/MemberUpdate Cluster/MemberPromote Auth/AuthEnable
		Auth/AuthDisable Auth/UserAdd Auth/UserDelete Auth/UserChangePassword Auth/UserGrantRole
		Auth/UserRevokeRole Auth/RoleAdd Auth/RoleDelete Auth/RoleGrantPermission
		Auth/RoleRevokePermission Shadow/Command Maintenance/Snapshot`},
	{false, false, `Lease/LeaseKeepAlive Lease/LeaseTimeToLive Lease/LeaseLeases Maintenance/Status
		Maintenance/Hash Maintenance/HashKV Cluster/MemberList Auth/AuthStatus
		Auth/Authenticate Auth/UserGet Auth/UserList Auth/RoleGet Auth/RoleList Inspect/Activity
		Inspect/Report Shadow/Status Backup/State Health/Check Health/List Health/Watch
		ServerReflection/ServerReflectionInfo`},
}

// secretTxn has each kind of operation, of which fillSecrets would set only the first.
var secretTxn = strings.ReplaceAll(`{"compare":[{"key":"YXBw","target":"VALUE","value":"$"}],
	"success":[{"request_range":{"key":"YXBw"}},
		{"request_txn":{"success":[{"request_put":{"key":"YXBw","value":"$","prev_kv":true}}]}}],
	"failure":[{"request_delete_range":{"key":"YXBw"}}]}`,
	"$", base64.StdEncoding.EncodeToString([]byte(secret)))

// fillSecrets puts the secret into each text field that is not known to be public, so it also
// covers future fields.
func fillSecrets(m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		name := string(f.Name())
		text := secret
		if slices.Contains([]string{"key", "prefix", "name", "user", "role"}, name) {
			text = testName
		}
		switch oneof := f.ContainingOneof(); {
		case name == "range_end", oneof != nil && m.WhichOneof(oneof) != nil:
		case f.IsList() && f.Kind() == protoreflect.StringKind:
			m.Mutable(f).List().Append(protoreflect.ValueOf("http://u:" + text + "@127.0.0.1:1"))
		case f.IsList():
		case f.Message() != nil:
			fillSecrets(m.Mutable(f).Message())
		case f.Kind() == protoreflect.StringKind:
			m.Set(f, protoreflect.ValueOf(text))
		case f.Kind() == protoreflect.BytesKind:
			m.Set(f, protoreflect.ValueOf([]byte(text)))
		case name == "lease", name == "start_revision":
			m.Set(f, protoreflect.ValueOf(int64(1)))
		case name == "ID" && f.Kind() == protoreflect.Uint64Kind:
			m.Set(f, protoreflect.ValueOf(uint64(2)))
		case name == "prev_kv":
			m.Set(f, protoreflect.ValueOf(true))
		case name == "action":
			m.Set(f, protoreflect.ValueOfEnum(1))
		}
	}
}

func secretRequest(t *testing.T, d protoreflect.MethodDescriptor) proto.Message {
	request := dynamicpb.NewMessage(d.Input())
	if d.Name() != "Txn" {
		fillSecrets(request)
	} else if err := protojson.Unmarshal([]byte(secretTxn), request); err != nil {
		t.Fatal(err)
	}
	return request
}

// call makes a call up to its first response: by gRPC if the route has no path, or else by JSON.
func (m *loggedMember) call(r route, token string) {
	ctx, cancel := context.WithCancel(apitest.TimeoutContext(m.t))
	defer cancel()
	request := secretRequest(m.t, r.method)
	if r.path != "" {
		text, _ := protojson.Marshal(request)
		body := strings.NewReader(string(text))
		url := "http://" + m.address + r.path
		post, _ := http.NewRequestWithContext(ctx, http.MethodPost, url, body)
		post.Header.Set("Authorization", token)
		post.Close = true
		resp, err := http.DefaultClient.Do(post)
		if err != nil {
			m.t.Fatal(err)
		}
		resp.Body.Close()
		return
	}
	conn, err := grpc.NewClient(m.address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		m.t.Fatal(err)
	}
	defer conn.Close()
	ctx = metadata.AppendToOutgoingContext(ctx, "token", token)
	path := "/" + string(r.method.Parent().FullName()) + "/" + string(r.method.Name())
	s, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, path)
	if err != nil {
		m.t.Fatal(err)
	}
	_ = s.SendMsg(request) // a failed call must be logged too
	_ = s.RecvMsg(dynamicpb.NewMessage(r.method.Output()))
}

func TestRequestLog_NoRPCLeaksSecrets(t *testing.T) {
	suite.Long(t, suite.RealTime)
	all := routes(t)
	for service, info := range newLoggedMember(t, "").apiServer.conns.GetServiceInfo() {
		for _, method := range info.Methods {
			name := protoreflect.FullName(service + "." + method.Name)
			d, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, route{method: d.(protoreflect.MethodDescriptor)})
		}
	}
	for _, r := range all {
		name := string(r.method.Parent().Name() + "/" + r.method.Name())
		t.Run(name+r.path, func(t *testing.T) {
			for _, c := range logCases {
				if slices.Contains(strings.Fields(c.methods), name) {
					checkLogged(t, r, name, c.writes, c.hasKeys)
					return
				}
			}
			t.Error("add this RPC to logCases")
		})
	}
}

// longWord matches every issued token, and no field name or method.
var longWord = regexp.MustCompile(`[\w-]{32}`)

func checkLogged(t *testing.T, r route, name string, writes, hasKeys bool) {
	m := newLoggedMember(t, "all")
	for _, user := range []string{"", "guest", "root"} {
		m.call(r, m.tokens[user])
	}
	text := m.close()
	if strings.Count(text, name+`"`)-strings.Count(text, `"ended"`) != 3 {
		t.Errorf("want a line for each of 3 calls:\n%s", text)
	}
	withKeys := regexp.MustCompile(`"user":"root".*"keys":\[{"op":"\w+","key":"app`)
	if withKeys.MatchString(text) != hasKeys {
		t.Errorf("want keys: %v\n%s", hasKeys, text)
	}
	for _, s := range m.tokens { // the invalid token is the secret
		inBase64 := base64.StdEncoding.EncodeToString([]byte(s))
		for _, form := range []string{s, hex.EncodeToString([]byte(s)), inBase64} {
			if strings.Contains(text, form) {
				t.Errorf("%q is leaked:\n%s", form, text)
			}
		}
	}
	if longWord.MatchString(text) || !longWord.MatchString(m.tokens[testName]) {
		t.Errorf("a token like %s may be leaked:\n%s", m.tokens[testName], text)
	}

	m = newLoggedMember(t, "writes")
	m.call(r, m.tokens["root"])
	text = m.close()
	if strings.Contains(text, name+`"`) != writes {
		t.Errorf("want a write: %v\n%s", writes, text)
	}
}
