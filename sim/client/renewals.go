package client

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/sim/cluster"
)

// renewalStream is one client's LeaseKeepAlive stream over HTTP/2.
type renewalStream struct {
	*http2Stream
	owner      *Connection
	pending    []*http2Call   // renewals that the client waits for
	keepAlive  *keepAliveCall // the server side; nil before the first request
	sendClosed bool
}

// sendRenewal sends a renewal on the client's stream, and opens one if needed.
func (t *http2Transport) sendRenewal(renewal *http2Call) {
	i := slices.IndexFunc(t.renewals, func(r *renewalStream) bool {
		return r.owner == renewal.conn && r.conn.to == renewal.To && !r.sendClosed && !r.clientClosed && !r.conn.client.GotGoAway()
	})
	var r *renewalStream
	if i >= 0 {
		r = t.renewals[i]
	} else {
		r = &renewalStream{http2Stream: t.openStream(renewal.conn, renewal.To, &rpcRequest{path: renewal.request.path, credential: renewal.request.credential}), owner: renewal.conn}
		r.onClosed = r.failPending
		t.renewals = append(t.renewals, r)
	}
	renewal.stream = r.http2Stream
	renewal.renewals = r
	renewal.runIfAbandoned = true // a member executes every renewal that arrives
	r.pending = append(r.pending, renewal)
	r.sendRequest(encode(renewal.request.message), renewal.Arrive)
}

// handleRequest passes a request to the stream's call, in a turn. The first one starts the call.
func (r *renewalStream) handleRequest(process *cluster.Process, caller call.Caller, request proto.Message, done func(proto.Message, error)) {
	if r.keepAlive == nil {
		r.keepAlive = NewKeepAlive(r.owner.Link(process, KeepAlivePath, caller), func(err error) { r.finish(err, func() {}) })
		r.attach(r.keepAlive.Link)
		r.link.clientPresent = func() bool { return !r.clientClosed }
		r.link.Quit = r.quit
	}
	r.keepAlive.Owed = append(r.keepAlive.Owed, done)
	r.keepAlive.deliver(request)
}

// respond sends the member's reply to a renewal, in a turn. An error ends the stream.
func (r *renewalStream) respond(renewal *http2Call) {
	if err := renewal.reply.err(); err != nil {
		r.finish(err, func() { r.handleResponse(renewal) })
	} else {
		r.sendResponse(func() { r.handleResponse(renewal) })
	}
}

// handleResponse delivers a reply to the client, which may then half-close an idle stream.
func (r *renewalStream) handleResponse(renewal *http2Call) {
	r.pending = slices.DeleteFunc(r.pending, func(o *http2Call) bool { return o == renewal })
	renewal.End(*renewal.reply)
	if len(r.pending) == 0 && !r.clientClosed && r.conn.rng.Permille(100) {
		r.sendClosed = true
		r.closeSend()
	}
}

// failPending ends the pending renewals with an unknown outcome.
func (r *renewalStream) failPending() {
	r.conn.transport.renewals = slices.DeleteFunc(r.conn.transport.renewals, func(o *renewalStream) bool { return o == r })
	pending := r.pending
	r.pending = nil
	for _, p := range pending {
		p.End(Reply{Lost: true})
	}
}

// abandonCall drops a renewal that has timed out, and may cancel the whole stream.
func (r *renewalStream) abandonCall(renewal *http2Call) {
	r.pending = slices.DeleteFunc(r.pending, func(o *http2Call) bool { return o == renewal })
	if r.conn.rng.Permille(300) {
		r.quit()
	}
}

func (r *renewalStream) quit() {
	r.cancel()
	r.failPending()
}
