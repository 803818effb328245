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

// The page is served to those who know the token, and its requests are passed on. Requests that a
// browser makes for other pages, or under another name of this machine, are refused.
func TestUI_ServesItsOwnPageOnly(t *testing.T) {
	const host, token = "127.0.0.1:4000", "secret"
	page, err := newUIHandler(host, token, onlyRanges{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, method, host, origin, path string
		want                             int
		says                             string
	}{
		{"the page", "GET", host, "", "/secret" + ui.Path, 200, "<!doctype html>"},
		{"a call", "POST", host, "http://" + host, "/secret/v3/kv/range", 200, `"count":"7"`},
		{"a call that the server lacks", "POST", host, "http://" + host, "/secret/v3/detcd/usage", 501, "unknown method"},
		{"no token", "GET", host, "", ui.Path, 404, ""},
		{"another token", "POST", host, "http://" + host, "/secre/v3/kv/range", 404, ""},
		{"another page", "POST", host, "http://example.com", "/secret/v3/kv/range", 403, ""},
		{"a page without an origin", "POST", host, "null", "/secret/v3/kv/range", 403, ""},
		{"no browser", "POST", host, "", "/secret/v3/kv/range", 403, ""},
		{"another name", "GET", "example.com:4000", "", "/secret" + ui.Path, 403, ""},
	} {
		r := httptest.NewRequest(c.method, "http://"+c.host+c.path, strings.NewReader("{}"))
		if c.method == http.MethodGet {
			r.Body = http.NoBody
		}
		if c.origin != "" {
			r.Header.Set("Origin", c.origin)
		}
		w := httptest.NewRecorder()
		page.ServeHTTP(w, r)
		if got := strings.ReplaceAll(w.Body.String(), " ", ""); w.Code != c.want || !strings.Contains(got, strings.ReplaceAll(c.says, " ", "")) {
			t.Errorf("%s: %d %s, want %d %s", c.name, w.Code, got, c.want, c.says)
		}
	}
}

// The page is told in plain words that its member is gone, and the next request goes to another.
// So it does after one that hangs.
func TestUI_GoesOnFromAMemberThatIsGone(t *testing.T) {
	gone := refusing(t)
	hanging, _ := endpoint(t) // nobody accepts
	defer hanging.Close()
	there := answering(t, map[string][]proto.Message{"/etcdserverpb.KV/Range": {&pb.RangeResponse{}}})
	a, _, _ := inProcess("detcdctl")
	a.global.endpoints = []string{gone, hanging.Addr().String(), there}
	a.global.insecureTransport = true
	servers, err := a.newFailoverConn()
	if err != nil {
		t.Fatal(err)
	}
	defer servers.close()
	ask := func(patience time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		_, err := pb.NewKVClient(servers).Range(ctx, &pb.RangeRequest{})
		return err
	}
	want := gone + " does not answer: it is down or unreachable"
	if got := status.Convert(ask(time.Minute)).Message(); got != want {
		t.Errorf("the page is told %q", got)
	}
	if err := ask(100 * time.Millisecond); status.Code(err) != codes.DeadlineExceeded {
		t.Errorf("of a member that hangs: %v", err)
	}
	if err := ask(5 * time.Second); err != nil {
		t.Errorf("the third member is not asked: %v", err)
	}
}
