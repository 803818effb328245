package main

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/embed"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/sim/detcdtest"
)

func TestFrontends_GiveTheSameResponses(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	tcp := func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	t.Run("detcd", func(t *testing.T) {
		m, err := embed.Start(t.Context(),
			embed.Config{Dir: t.TempDir(), ClientURLs: []string{"http://127.0.0.1:0"}})
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		checkFrontend(t, m.Endpoints()[0], tcp)
	})
	t.Run("detcdtest", func(t *testing.T) {
		h := detcdtest.Start(t, detcdtest.Config{}).Host("app")
		checkFrontend(t, h.Endpoints()[0], h.Dial)
	})
	t.Run("serve", func(t *testing.T) {
		checkFrontend(t, startServe(t, "-faults=none").members[0], tcp)
	})
}

func checkFrontend(
	t *testing.T, address string, dial func(context.Context, string) (net.Conn, error),
) {
	transport := &http.Transport{Protocols: new(http.Protocols),
		DialContext: func(ctx context.Context, _, to string) (net.Conn, error) { return dial(ctx, to) }}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	const kv, auth, health = "etcdserverpb.KV/", "etcdserverpb.Auth/", "grpc.health.v1.Health/"
	get := &pb.RangeRequest{Key: []byte("k")}
	put := func(size int) proto.Message {
		return &pb.PutRequest{Key: get.Key, Value: make([]byte, size)}
	}
	var login pb.AuthenticateResponse
	for _, row := range []struct {
		method  string
		request proto.Message
		// want is the start of the status, or the end of the response.
		header, want string
	}{
		{health + "Check", nil, "", "\x08\x01"},
		{health + "List", nil, "", "\x08\x01"},
		{health + "Check", get, "", "5 unknown service"},
		{kv + "Put", put(1 << 20), "", "0 "},
		{kv + "Put", put(1600 << 10), "", "3 etcdserver: request is too large"},
		{kv + "Put", put(3 << 20), "", "8 grpc: received message larger than max"},
		{kv + "Put", nil, "", "3 etcdserver: key is not provided"},
		{kv + "Txn", &pb.TxnRequest{Compare: make([]*pb.Compare, 1e5)}, "", "3 etcdserver: too many op"},
		{kv + "Range", get, "hasleader: true", "\x00\x00\x20\x01"},
		{kv + "RangeStream", get, "", "\x00\x00\x20\x01"},
		{kv + "Range", get, "grpc-encoding: gzip", "0 "},
		{kv + "Range", get, "grpc-encoding: zstd", "12 grpc: Decompressor is not installed"},
		{kv + "Scan", get, "", "12 unknown method Scan for service etcdserverpb.KV"},
		{"other.KV/Range", get, "", "12 unknown service other.KV"},
		{auth + "UserAdd", &pb.AuthUserAddRequest{Name: "root", Password: "p"}, "", "0 "},
		{auth + "UserGrantRole", &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}, "", "0 "},
		{auth + "AuthEnable", nil, "", "0 "},
		{auth + "Authenticate", &pb.AuthenticateRequest{Name: "root", Password: "p"}, "", "0 "},
		{kv + "Range", get, "", "3 etcdserver: user name is empty"},
		{kv + "Range", get, "token: TOKEN", "0 "},
		{kv + "Range", get, "authorization: Bearer TOKEN", "0 "},
		{kv + "Range", get, "authorization: bearer TOKEN", "0 "},
		{health + "Check", nil, "", "\x08\x01"},
	} {
		prefix := frontend.Prefix(proto.Size(row.request), false)
		body, _ := proto.MarshalOptions{}.MarshalAppend(prefix[:], row.request)
		url := "http://" + strings.TrimPrefix(address, "http://") + "/" + row.method
		r, _ := http.NewRequestWithContext(t.Context(), "POST", url, bytes.NewReader(body))
		r.Header.Set("content-type", "application/grpc")
		if name, value, ok := strings.Cut(row.header, ": "); ok {
			r.Header.Set(name, strings.Replace(value, "TOKEN", login.Token, 1))
		}
		response, err := transport.RoundTrip(r)
		if err != nil {
			t.Fatalf("%s: %v", row.method, err)
		}
		body, _ = io.ReadAll(response.Body) // an error leaves the status empty
		response.Body.Close()
		maps.Copy(response.Header, response.Trailer)
		got := response.Header.Get("grpc-status") + " " + response.Header.Get("grpc-message")
		if !strings.HasPrefix(got, row.want) && !bytes.HasSuffix(body, []byte(row.want)) {
			t.Fatalf("%s %s: got %q and %.40q, want %q", row.method, row.header, got, body, row.want)
		}
		if row.method == auth+"Authenticate" {
			_ = proto.Unmarshal(body[len(prefix):], &login) // or later rows fail
		}
	}
}
