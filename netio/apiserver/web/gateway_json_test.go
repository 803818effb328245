package web

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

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

func TestReadValue_ReadsAsEncodingJSON(t *testing.T) {
	const valid = ` {"a":[1.5e3,true,null,{}],"a":"\u00e9\ud800\n` + "\xff" + `"}` + "\n12 {} "
	texts := []string{strings.Repeat("[", 10_001)}
	for i := range len(valid) {
		for _, edit := range []string{"", `"`, `\`, ",", ":", "}", "]", "x", "\n"} {
			head := valid[:i] + edit
			texts = append(texts, head, head+valid[i:], head+valid[i+1:])
		}
	}
	paces := []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.DataErrReader}
	for _, text := range texts {
		for _, pace := range paces {
			d := newValueDecoder(pace(strings.NewReader(text)))
			reference := json.NewDecoder(pace(strings.NewReader(text)))
			for wantErr := error(nil); wantErr == nil; {
				var want json.RawMessage
				wantErr = reference.Decode(&want)
				got, err := readValue(d)
				if string(got) != string(want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
					t.Fatalf("%q: got %q and %v, want %q and %v", text, got, err, want, wantErr)
				}
			}
		}
	}
}
