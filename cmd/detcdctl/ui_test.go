package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/ui"
)

// onlyRanges is a connection to a server that knows one call.
type onlyRanges struct{ grpc.ClientConnInterface }

func (onlyRanges) Invoke(_ context.Context, method string, _, reply any, _ ...grpc.CallOption) error {
	if r, ok := reply.(*pb.RangeResponse); ok {
		r.Count = 7
		return nil
	}
	return status.Error(codes.Unimplemented, "unknown method "+method)
}

// The first browser that opens the URL gets the page and its calls. Requests of other browsers and
// pages, or under another name of this machine, are refused.
func TestUI_ServesItsOwnPageOnly(t *testing.T) {
	const own, ticket = "http://127.0.0.1:4000", "/secret" + ui.Path
	page, err := newUIHandler("127.0.0.1:4000", "secret", onlyRanges{})
	if err != nil {
		t.Fatal(err)
	}
	first := httptest.NewRecorder()
	page.ServeHTTP(first, httptest.NewRequest("GET", own+ticket+"?user=root", nil))
	root, redirected := strings.CutSuffix(first.Header().Get("Location"), ui.Path+"?user=root")
	cookies := first.Result().Cookies()
	if !redirected || len(cookies) != 1 || cookies[0].Path != root {
		t.Fatalf("the first visit: %d %v", first.Code, first.Header())
	}
	session, api := cookies[0].Value, own+root+"/v3/"
	for _, c := range []struct {
		name, url, origin, session, body string // a body is posted
		want                             int
		says                             string
	}{
		{"the page", own + root + ui.Path, "", session, "", 200, "<!doctype html>"},
		{"a call", api + "kv/range", own, session, "{}", 200, `"count":"7"`},
		{"a call that the server lacks", api + "detcd/usage", own, session, "{}", 501, "unknown method"},
		{"a misspelt field", api + "kv/txn", own, session, `{"compares":[]}`, 400, "compares"},
		{"a misspelt watch", api + "watch", own, session, `{"create":{}}`, 400, "create"},
		{"a snapshot", api + "maintenance/snapshot", own, session, "{}", 404, ""},
		{"a new user", api + "auth/user/add", own, session, "{}", 404, ""},
		{"the URL again", own + ticket, "", "", "", 403, "opened before"},
		{"a call below the URL", own + "/secret/v3/kv/range", own, "", "{}", 404, ""},
		{"no cookie", api + "kv/range", own, "", "{}", 403, ""},
		{"another cookie", api + "kv/range", own, "other", "{}", 403, ""},
		{"no path", own + ui.Path, "", session, "", 404, ""},
		{"another page", api + "kv/range", "http://example.com", session, "{}", 403, ""},
		{"a page without an origin", api + "kv/range", "null", session, "{}", 403, ""},
		{"no browser", api + "kv/range", "", session, "{}", 403, ""},
		{"another name", "http://example.com:4000" + root + ui.Path, "", session, "", 403, ""},
	} {
		r := httptest.NewRequest("GET", c.url, nil)
		if c.body != "" {
			r = httptest.NewRequest("POST", c.url, strings.NewReader(c.body))
		}
		r.Header.Set("Origin", c.origin)
		if c.session != "" {
			r.AddCookie(&http.Cookie{Name: cookies[0].Name, Value: c.session})
		}
		w := httptest.NewRecorder()
		page.ServeHTTP(w, r)
		if got := strings.ReplaceAll(w.Body.String(), " ", ""); w.Code != c.want || !strings.Contains(got, strings.ReplaceAll(c.says, " ", "")) {
			t.Errorf("%s: %d %s, want %d %s", c.name, w.Code, got, c.want, c.says)
		}
	}
}

// The page is told in plain words that its member is gone, and the next request goes to one that
// responds.
func TestUI_GoesOnFromAMemberThatIsGone(t *testing.T) {
	gone := refusing(t)
	hanging, _ := endpoint(t) // nobody accepts
	defer hanging.Close()
	there := answering(t, map[string][]proto.Message{"/etcdserverpb.KV/Range": {&pb.RangeResponse{}}})
	servers := failoverConnTo(t, gone, hanging.Addr().String(), there)
	want := gone + " does not answer: it is down or unreachable"
	if got := status.Convert(readAsThePage(t, servers)).Message(); got != want {
		t.Errorf("the page is told %q", got)
	}
	if err := readAsThePage(t, servers); err != nil {
		t.Errorf("the third member is not asked: %v", err)
	}
}

// A member without quorum fails some calls. That must not send the next one to a peer that hangs.
func TestUI_StaysAtTheLastMemberThatResponds(t *testing.T) {
	alone, _ := endpoint(t)
	serve(t, alone, func(_ any, s grpc.ServerStream) error {
		if method, _ := grpc.MethodFromServerStream(s); method == pb.KV_Txn_FullMethodName {
			return status.Error(codes.Unavailable, "etcdserver: no leader")
		}
		return s.SendMsg(new([]byte))
	})
	hanging, _ := endpoint(t) // nobody accepts
	defer hanging.Close()
	servers := failoverConnTo(t, alone.Addr().String(), hanging.Addr().String())
	if _, err := pb.NewKVClient(servers).Txn(t.Context(), &pb.TxnRequest{}); err == nil {
		t.Fatal("the write succeeds")
	}
	if err := readAsThePage(t, servers); err != nil {
		t.Errorf("the read after the failed write: %v", err)
	}
}

// A member that fails calls still responds to Status, and may be the fastest to do so.
func TestUI_LeavesAFailingMemberForASlowerOne(t *testing.T) {
	failing, _ := endpoint(t)
	serve(t, failing, func(_ any, s grpc.ServerStream) error {
		if method, _ := grpc.MethodFromServerStream(s); method == pb.KV_Range_FullMethodName {
			return status.Error(codes.Unavailable, "etcdserver: no leader")
		}
		return s.SendMsg(new([]byte))
	})
	slower, _ := endpoint(t)
	serve(t, slower, func(_ any, s grpc.ServerStream) error {
		time.Sleep(50 * time.Millisecond)
		return s.SendMsg(new([]byte))
	})
	servers := failoverConnTo(t, failing.Addr().String(), refusing(t), slower.Addr().String())
	var err error
	for range 5 { // a busy machine may take longer than failoverTimeout
		if err = readAsThePage(t, servers); err == nil {
			return
		}
	}
	t.Errorf("reads stay at the failing member: %v", err)
}

func readAsThePage(t *testing.T, servers *failoverConn) error {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, err := pb.NewKVClient(servers).Range(ctx, &pb.RangeRequest{})
	return err
}

// A read follows the status probe away from a member that hangs. A write stays there, as it may
// still take effect.
func TestUI_MovesReadsButNotWrites(t *testing.T) {
	arrived, resumed := make(chan struct{}, 2), make(chan struct{})
	hanging, _ := endpoint(t)
	serve(t, hanging, func(_ any, s grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(s)
		if method != pb.Maintenance_Status_FullMethodName {
			arrived <- struct{}{}
		}
		select {
		case <-resumed:
			return s.SendMsg(new([]byte))
		case <-s.Context().Done():
			return s.Context().Err()
		}
	})
	there := answering(t, map[string][]proto.Message{ // it would refuse the write
		pb.KV_Range_FullMethodName: {&pb.RangeResponse{}},
	})
	servers := failoverConnTo(t, hanging.Addr().String(), there)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	read, write := make(chan error, 1), make(chan error, 1)
	go func() {
		_, err := pb.NewKVClient(servers).Range(ctx, &pb.RangeRequest{})
		read <- err
	}()
	go func() {
		_, err := pb.NewKVClient(servers).Txn(t.Context(), &pb.TxnRequest{})
		write <- err
	}()
	<-arrived
	<-arrived
	probeAsThePage(t, servers)
	if err := <-read; err != nil {
		t.Errorf("the read is not repeated at the other member: %v", err)
	}
	close(resumed)
	if err := <-write; err != nil {
		t.Errorf("the write does not get its member's response: %v", err)
	}
}

func failoverConnTo(t *testing.T, endpoints ...string) *failoverConn {
	t.Helper()
	a, _, _ := inProcess("detcdctl")
	a.global.endpoints = endpoints
	a.global.insecureTransport = true
	servers, err := a.newFailoverConn()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(servers.close)
	return servers
}

// probeAsThePage calls Status, and expects it to reach a server that lacks the call.
func probeAsThePage(t *testing.T, servers *failoverConn) {
	t.Helper()
	_, err := pb.NewMaintenanceClient(servers).Status(t.Context(), &pb.StatusRequest{})
	if status.Code(err) != codes.Unimplemented {
		t.Fatalf("the status probe: %v", err)
	}
}
