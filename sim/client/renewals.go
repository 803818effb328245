package client

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/cluster"
)

// renewalStream are those of one client that go as bytes: over one stream.
type renewalStream struct {
	*http2Stream
	owner      *Connection
	pending    []*http2Call   // for which the client waits
	keepAlive  *keepAliveCall // at the member; nil: no request has come
	sendClosed bool           // the client asks for no more
}

// sendRenewal sends a renewal, over the stream that the client has for that, or a new one.
func (s *http2Transport) sendRenewal(p *http2Call) {
	at := slices.IndexFunc(s.renewals, func(r *renewalStream) bool {
		return r.owner == p.conn && r.conn.to == p.To && !r.sendClosed && !r.clientClosed && !r.conn.client.Closes()
	})
	var r *renewalStream
	if at >= 0 {
		r = s.renewals[at]
	} else {
		r = &renewalStream{http2Stream: s.openStream(p.conn, p.To, &rpcRequest{path: p.request.path, credential: p.request.credential}), owner: p.conn}
		r.onClosed = r.failPending
		s.renewals = append(s.renewals, r)
	}
	p.stream, p.renewals = r.http2Stream, r
	p.runIfAbandoned = true // a member renews whatever has come
	r.pending = append(r.pending, p)
	r.sendRequest(encode(p.request.message), p.Arrive)
}

// handleRequest hands a request to the stream's call, in a turn. The first one begins that.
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

// respond sends what the member says to a renewal, in a turn. An error ends the stream.
func (r *renewalStream) respond(p *http2Call) {
	if err := p.reply.err(); err != nil {
		r.finish(err, func() { r.handleResponse(p) })
	} else {
		r.sendResponse(func() { r.handleResponse(p) })
	}
}

// handleResponse takes an answer to the client. Some say then that they need no more.
func (r *renewalStream) handleResponse(p *http2Call) {
	r.pending = slices.DeleteFunc(r.pending, func(o *http2Call) bool { return o == p })
	p.End(*p.reply)
	if len(r.pending) == 0 && !r.clientClosed && r.conn.rng.Permille(100) {
		r.sendClosed = true
		r.closeSend()
	}
}

// failPending ends what the client still waits for: it can't know what has come of that.
func (r *renewalStream) failPending() {
	r.conn.transport.renewals = slices.DeleteFunc(r.conn.transport.renewals, func(o *renewalStream) bool { return o == r })
	pending := r.pending
	r.pending = nil
	for _, p := range pending {
		p.End(Reply{Lost: true})
	}
}

// abandonCall is called where a client has no patience left for a renewal. It may give up the whole stream.
func (r *renewalStream) abandonCall(p *http2Call) {
	r.pending = slices.DeleteFunc(r.pending, func(o *http2Call) bool { return o == p })
	if r.conn.rng.Permille(300) {
		r.quit()
	}
}

func (r *renewalStream) quit() {
	r.cancel()
	r.failPending()
}
