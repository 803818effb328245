package apiserver

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/node/api/token"
	"github.com/detcd/detcd/statemachine"
)

// loggedMember has authentication and a request log. The users root and app have the role root.
type loggedMember struct {
	*apitest.Single
	t             *testing.T
	apiServer     *Server
	log           *zap.Logger
	address, path string
	tokens        map[string]string
}

func newLoggedMember(t *testing.T, mode string) *loggedMember {
	m := &loggedMember{Single: apitest.NewSingle(), t: t, path: filepath.Join(t.TempDir(), "log")}
	var err error
	m.log, _, err = logging.New(logging.Config{Outputs: []string{m.path}, Queued: true})
	if err != nil {
		t.Fatal(err)
	}
	m.Put(testName, secret)
	m.Put(testName+"/1", secret) // the holder of a lock, and leader of an election
	m.Grant(1)
	switchAuthOn(t, m.Single)
	hash, _ := apitest.Secrets{}.Hash(secret, nil)
	for _, name := range []string{testName, "guest"} {
		add := &pb.AuthUserAddRequest{Name: name, HashedPassword: string(hash)}
		m.apply(&pb.InternalRaftRequest{AuthUserAdd: add})
	}
	grant := &pb.AuthUserGrantRoleRequest{User: testName, Role: "root"}
	m.apply(&pb.InternalRaftRequest{AuthUserGrantRole: grant})
	tokens := token.NewSimple(7, token.NewKey([32]byte{}), time.Hour, time.Now)
	v := m.AcquireView()
	defer v.Release()
	m.tokens = map[string]string{"": secret}
	for _, name := range []string{"root", testName, "guest"} {
		m.tokens[name], _ = tokens.Issue(v, name)
	}
	m.apiServer, m.address = openedAPIServer(t, m.Single, func(c *Config) {
		c.Logger = m.log
		c.RequestLog = mode
		c.Tokens = tokens
		c.CORS = []string{"http://trusted"}
	})
	t.Cleanup(func() { t.Log(m.close()) })
	return m
}

func (m *loggedMember) apply(r *pb.InternalRaftRequest) {
	statemachine.MemberCaller.Sign(r)
	if err := m.Apply(r).Err; err != nil {
		m.t.Fatal(err)
	}
}

// close stops the member, and returns its log.
func (m *loggedMember) close() string {
	if m.apiServer != nil {
		_ = m.apiServer.Close(context.Background())
		m.apiServer = nil
	}
	return m.text()
}

func (m *loggedMember) text() string {
	_ = m.log.Sync()
	text, _ := os.ReadFile(m.path)
	for line := range strings.Lines(string(text)) {
		if strings.HasSuffix(line, "\n") && !json.Valid([]byte(line)) {
			m.t.Errorf("invalid JSON: %s", line)
		}
	}
	return string(text)
}

func (m *loggedMember) await(pattern string) {
	m.t.Helper()
	line := regexp.MustCompile(pattern)
	apitest.Until(m.t, apitest.TimeoutContext(m.t), pattern, func() bool {
		return line.MatchString(m.text())
	})
}

func TestRequestLog_FollowsEachWatch(t *testing.T) {
	m := newLoggedMember(t, "all")
	m.apply(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: 3}})
	open := func(user string) (say func(string)) {
		header := http.Header{"Authorization": {m.tokens[user]}}
		c, _, err := apitest.Socket(t, "ws://"+m.address+"/v3/watch", header)
		if err != nil {
			t.Fatal(err)
		}
		return func(text string) { apitest.SendText(t, c, text) }
	}
	say := open("app")
	say(`{"create_request":{"key":"YQ=="}}`)
	say(`{"create_request":{"key":"Yg==","start_revision":1}}`)
	say(`{"create_request":{"key":"Yw=="}}`)
	say(`{"cancel_request":{"watch_id":0}}`)
	m.await(`"user":"app","remote":"127.0.0.1:.*"key":"a".*"watch":"created","result":"OK"`)
	m.await(`"key":"a".*"watch":"ended","result":"OK"`)
	m.await(`"key":"b".*"watch":"ended","result":"OutOfRange"`)
	revoke := &pb.AuthUserRevokeRoleRequest{Name: "app", Role: "root"}
	m.apply(&pb.InternalRaftRequest{AuthUserRevokeRole: revoke})
	m.await(`"key":"c".*"watch":"ended","result":"PermissionDenied".*"denied":true`)
	say(`{"create_request":{"key":"ZA=="}}`)
	m.await(`"key":"d".*"watch":"refused".*"denied":true`)
	open("root")(`{"create_request":{"key":"ZQ=="}}`)
	m.await(`"key":"e".*"watch":"created"`)
	if text := m.close(); strings.Count(text, `"msg":"request"`) != 9 {
		t.Errorf("want 9 lines:\n%s", text)
	}
	m.await(`"key":"e".*"watch":"ended"`)
}

func TestRequestLog_Denials(t *testing.T) {
	m := newLoggedMember(t, "denials")
	post := func(route, body string, header ...string) {
		apitest.PostAndRead(t, "http://"+m.address+"/v3/"+route, body, header...)
	}
	post("kv/put", `{"key":"YQ=="}`, "Authorization: "+m.tokens["root"])
	post("kv/put", `{"key":"YQ=="}`, "X-Forwarded-For: 192.0.2.1")
	m.await(`"user":"","remote":"127.0.0.1:.*user name is empty`)
	post("lock/lock", `{"name":"YQ==","lease":1}`, "Authorization: "+m.tokens["guest"])
	m.await(`"user":"guest".*Lock/Lock.*"result":"PermissionDenied"`)
	post("auth/authenticate", `{"name":"app","password":"wrong"}`)
	m.await(`"user":"".*"target-user":"app".*authentication failed`)
	add := &pb.AuthUserAddRequest{Name: "certified"}
	m.apply(&pb.InternalRaftRequest{AuthUserAdd: add})
	post("auth/authenticate", `{"name":"certified","password":"wrong"}`)
	m.await(`"target-user":"certified"`)
	post("kv/put", `{}`, "Origin: http://other")
	m.await(`"method":"/v3/kv/put".*--cors`)
	if text := m.close(); strings.Count(text, `"msg":"request"`) != 5 {
		t.Errorf("want 5 lines:\n%s", text)
	}
}
