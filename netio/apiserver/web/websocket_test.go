package web

import (
	"net/http"
	"strings"
	"testing"

	"github.com/gorilla/websocket"

	"github.com/detcd/detcd/netio/apiserver/apitest"
)

func TestWebsocket_Watch(t *testing.T) {
	s, address, _ := fronted(t, nil)
	c := apitest.OpenSocket(t, "ws://"+address+"/v3/watch")
	apitest.SendText(t, c, `{"create_request":{"key":"YQ"}}`)
	if got := apitest.ReceiveText(t, c); got+"\n" != created {
		t.Errorf("got %s", got)
	}
	// A message may take several lines, and a frame hold several messages.
	apitest.SendText(t, c, "{\n\"create_request\":\n{\"key\":\"YQ\"}}{\"create_request\":{\"key\":\"bGFyZ2U\"}}")
	for _, want := range []string{`{"result":{"watch_id":"2","created":true}}`, `{"result":{"watch_id":"3","created":true}}`} {
		if got := apitest.ReceiveText(t, c); got != want {
			t.Errorf("got %s", got)
		}
	}
	if got := apitest.ReceiveText(t, c); len(got) < 1<<20 || !strings.HasSuffix(got, "}") {
		t.Errorf("a large event came as a frame of %d bytes", len(got))
	}
	c.Close()
	<-s.ended
}

func TestWebsocket_OtherRoutes(t *testing.T) {
	_, address, _ := fronted(t, nil)
	keepAlive := apitest.OpenSocket(t, "ws://"+address+"/v3beta/lease/keepalive?method=PUT")
	for range 3 {
		apitest.SendText(t, keepAlive, `{"ID":7}`)
		if got := apitest.ReceiveText(t, keepAlive); got != `{"result":{"ID":"7","TTL":"10"}}` {
			t.Errorf("keep-alive: %s", got)
		}
	}
	apitest.SendText(t, keepAlive, `{"ID":100}`)
	if got := apitest.ReceiveText(t, keepAlive); !strings.Contains(got,
		`"grpc_code":5,"http_code":404`) {
		t.Errorf("keep-alive of no lease: %s", got)
	}
	apitest.Closes(t, keepAlive)

	observe := apitest.OpenSocket(t, "ws://"+address+"/v3/election/observe")
	apitest.SendText(t, observe, `{"name":"ZQ=="}`)
	for _, want := range []string{`{"result":{"kv":{"key":"ZQ==","version":"1"}}}`, `{"result":{"kv":{"key":"ZQ==","version":"2"}}}`} {
		if got := apitest.ReceiveText(t, observe); got != want {
			t.Errorf("observe: %s", got)
		}
	}
	apitest.Closes(t, observe)

	put := apitest.OpenSocket(t, "ws://"+address+"/v3/kv/put")
	apitest.SendText(t, put, `{"key":"YQ","value":"YWE"}`)
	if got := apitest.ReceiveText(t, put); got != `{"prev_kv":{"key":"YQ==","version":"2"}}` {
		t.Errorf("put: %s", got)
	}
	apitest.Closes(t, put)

	nowhere := apitest.OpenSocket(t, "ws://"+address+"/v3/nowhere")
	if got := apitest.ReceiveText(t, nowhere); got != `{"error":"Not Found","grpc_code":5,"code":5,"message":"Not Found","details":[]}` {
		t.Errorf("an unknown path: %s", got)
	}
	apitest.Closes(t, nowhere)

	nonsense := apitest.OpenSocket(t, "ws://"+address+"/v3/watch")
	apitest.SendText(t, nonsense, `nonsense`)
	if got := apitest.ReceiveText(t, nonsense); !strings.Contains(got, `"grpc_code":3`) {
		t.Errorf("nonsense: %s", got)
	}
	apitest.Closes(t, nonsense)
}

func TestWebsocket_Tokens(t *testing.T) {
	s, address, _ := fronted(t, nil)
	for _, c := range []struct {
		header    http.Header
		protocols []string
	}{
		{protocols: []string{"Bearer", "abc"}},
		{header: http.Header{"Cookie": {"token=abc"}}},
		{header: http.Header{"Authorization": {"abc"}}},
		{header: http.Header{"Authorization": {"Bearer abc"}}},
	} {
		conn, resp, err := apitest.Socket(t, "ws://"+address+"/v3/watch", c.header, c.protocols...)
		if err != nil {
			t.Fatal(err)
		}
		if got := resp.Header.Get("Sec-WebSocket-Protocol"); (got == "Bearer") != (c.protocols != nil) {
			t.Errorf("%v: protocol %q", c, got)
		}
		apitest.SendText(t, conn, `{"create_request":{}}`)
		apitest.ReceiveText(t, conn)
		if got := s.saw("token"); got != "abc" {
			t.Errorf("%v: token %q", c, got)
		}
	}
}

func TestWebsocket_Origins(t *testing.T) {
	_, address, _ := fronted(t, func(c *Config) { c.CORS = []string{"http://good"} })
	for origin, want := range map[string]bool{"": true, "http://good": true, "http://" + address: true, "http://bad": false, "null": false} {
		header := http.Header{}
		if origin != "" {
			header.Set("Origin", origin)
		}
		_, resp, err := apitest.Socket(t, "ws://"+address+"/v3/watch", header)
		if (err == nil) != want || !want && resp.StatusCode != http.StatusForbidden {
			t.Errorf("origin %q: %v", origin, err)
		}
	}
}

func TestWebsocket_LargeFramesAreRefused(t *testing.T) {
	_, address, d := fronted(t, nil)
	c := apitest.OpenSocket(t, "ws://"+address+"/v3/kv/put")
	// The server may close while this is on its way.
	value := strings.Repeat("A", jsonSizeFactor*d.config.MessageBytes)
	_ = c.WriteMessage(websocket.TextMessage, []byte(`{"key":"YQ==","value":"`+value+`"}`))
	if _, b, err := c.ReadMessage(); err == nil {
		t.Errorf("answered %s", b)
	}
}

func TestWebsocket_LeavesNothingBehind(t *testing.T) {
	s, address, _ := fronted(t, nil)
	session := func() {
		for _, path := range []string{"/v3/watch", "/v3/lease/keepalive", "/v3/election/observe", "/v3/kv/put", "/v3/nowhere"} {
			for _, abrupt := range []bool{true, false} {
				c := apitest.OpenSocket(t, "ws://"+address+path)
				apitest.SendText(t, c, `{"create_request":{"key":"YQ"}}`)
				apitest.ReceiveText(t, c)
				if abrupt {
					c.NetConn().Close()
				} else {
					c.Close()
				}
				if path == "/v3/watch" {
					<-s.ended
				}
			}
		}
		// One that never says anything, and one that does not listen.
		apitest.OpenSocket(t, "ws://"+address+"/v3/kv/put").Close()
		c := apitest.OpenSocket(t, "ws://"+address+"/v3/watch")
		apitest.SendText(t, c, `{"create_request":{"key":"Zmxvb2Q="}}`)
		apitest.ReceiveText(t, c)
		c.Close()
		<-s.ended
	}
	session()
	apitest.NoSocketIsServed(t)
	for range 5 {
		session()
	}
	apitest.NoSocketIsServed(t)
}

func TestWebsocket_EndsWithTheServer(t *testing.T) {
	_, address, d := fronted(t, nil)
	quiet := apitest.OpenSocket(t, "ws://"+address+"/v3/watch")
	deaf := apitest.OpenSocket(t, "ws://"+address+"/v3/watch")
	for _, c := range []*websocket.Conn{quiet, deaf} {
		apitest.SendText(t, c, `{"create_request":{"key":"YQ"}}`)
		apitest.ReceiveText(t, c)
	}
	apitest.SendText(t, deaf, `{"create_request":{"key":"Zmxvb2Q="}}`)
	d.End()
	// The gRPC server of an API server ends its streams when it closes; this test's does not, so
	// grace has to run out.
	d.closeGRPC()
	for {
		if _, _, err := quiet.ReadMessage(); err != nil {
			break
		}
	}
	apitest.NoSocketIsServed(t)
	if _, resp, err := apitest.Socket(t, "ws://"+address+"/v3/watch", nil); err == nil || resp.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("a socket after closing: %v", err)
	}
}
