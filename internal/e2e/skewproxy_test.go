package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/clusterhealth"
	"github.com/detcd/detcd/netio/server/recorder"
	"github.com/detcd/detcd/node/inspectpb"
)

// clockSkew is how far proxyWithSkew advances a member's clock.
const clockSkew = time.Hour

// skewedResponses has the peer endpoints that reveal a member's clock, with their rewriting.
var skewedResponses = map[string]func(body []byte) ([]byte, error){
	"/raft/probing": func([]byte) ([]byte, error) {
		return json.Marshal(struct{ Now time.Time }{time.Now().Add(clockSkew)})
	},
	recorder.Path: func(body []byte) ([]byte, error) {
		n := &inspectpb.Numbers{}
		if err := proto.Unmarshal(body, n); err != nil {
			return nil, err
		}
		for i := range n.GetUnixMs() {
			n.UnixMs[i] += clockSkew.Milliseconds()
		}
		clusterhealth.Shift(n.GetEvents(), clockSkew)
		return proto.Marshal(n)
	},
}

// proxyWithSkew starts a proxy for a peer port, behind which the member's clock appears ahead. A
// process cannot have a wall clock of its own: Go ignores libfaketime, and time namespaces lack one.
func proxyWithSkew(t *testing.T, target string) (address string) {
	listener := must[net.Listener](t)(net.Listen("tcp", freeAddress(t)))
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go forwardWithSkew(client, target)
		}
	}()
	return listener.Addr().String()
}

// forwardWithSkew serves one connection. A failure closes it, and the peer retries.
func forwardWithSkew(client net.Conn, target string) {
	defer client.Close()
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer server.Close()
	first := make([]byte, 4<<10) // a request's line arrives in one piece
	n, _ := client.Read(first)
	go func() {
		_, _ = io.Copy(server, io.MultiReader(bytes.NewReader(first[:n]), client))
		server.Close()
	}()
	for path, rewrite := range skewedResponses {
		if bytes.HasPrefix(first, []byte("GET "+path+" ")) {
			_ = rewriteResponse(client, server, rewrite)
			return
		}
	}
	_, _ = io.Copy(client, server)
}

func rewriteResponse(client, server net.Conn, rewrite func([]byte) ([]byte, error)) error {
	response, err := http.ReadResponse(bufio.NewReader(server), nil)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(response.Body)
	if err == nil {
		body, err = rewrite(body)
	}
	if err != nil {
		return err
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	response.ContentLength = int64(len(body))
	return response.Write(client)
}
