package web

import (
	"strings"
	"testing"

	"github.com/detcd/detcd/netio/apiserver/apitest"
)

func TestGateway_RefusesUnreadInputOnEveryPath(t *testing.T) {
	_, address, _ := fronted(t, nil)
	for _, c := range []struct{ path, body, want string }{
		{"kv/put", `{"key":"YQ","lease_id":7}`, "lease_id"},
		{"kv/put", `{"key":"YQ"} {"key":"Yg"}`, "after the request"},
		{"election/observe", `{"nane":"YQ"}`, "nane"},
		{"lease/keepalive", `{"id":1}`, "unknown field"},
		{"watch", `{"create_request":{"key":"YQ","filters":["noput"]}}`, "noput"},
		{"watch", `{"create_request":{"key":"YQ"}} {"cancel":{}}`, "unknown field"},
	} {
		if _, got := apitest.PostAndRead(t, "http://"+address+"/v3/"+c.path, c.body); !strings.Contains(got, c.want) {
			t.Errorf("%s %s: got %s", c.path, c.body, got)
		}
		socket := apitest.OpenSocket(t, "ws://"+address+"/v3/"+c.path)
		apitest.SendText(t, socket, c.body)
		got := apitest.ReceiveText(t, socket)
		if strings.Contains(got, `"created"`) {
			got = apitest.ReceiveText(t, socket)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s %s, as a websocket: got %s", c.path, c.body, got)
		}
	}
}
