package client

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/cluster"
)

// renewals are those of one client that go as bytes: over one stream.
type renewals struct {
	*byteStream
	conn  *Connection
	asked []*byteCall // for which the client waits
	kept  *keepAlive  // at the member; nil: no request has come
	ends  bool        // the client asks for no more
}

// renew sends a renewal, over the stream that the client has for that, or a new one.
func (s *byteCalls) renew(p *byteCall) {
	at := slices.IndexFunc(s.renewals, func(r *renewals) bool {
		return r.conn == p.conn && r.wire.to == p.To && !r.ends && !r.gone && !r.wire.client.Closes()
	})
	var r *renewals
	if at >= 0 {
		r = s.renewals[at]
	} else {
		r = &renewals{byteStream: s.open(p.conn, p.To, &said{path: p.said.path, shown: p.said.shown}), conn: p.conn}
		r.ended = r.over
		s.renewals = append(s.renewals, r)
	}
	p.stream, p.renewals = r.byteStream, r
	p.evenLate = true // a member renews whatever has come
	r.asked = append(r.asked, p)
	r.say(encode(p.said.message), p.Arrive)
}

// renew hands a request to the stream's call, in a turn. The first one begins that.
func (r *renewals) renew(at *cluster.Process, who call.Caller, request proto.Message, done func(proto.Message, error)) {
	if r.kept == nil {
		r.kept = NewKeepAlive(r.conn.Link(at, KeepAlivePath, who), func(err error) { r.finish(err, func() {}) })
		r.serve(r.kept.Link)
		r.link.wanted = func() bool { return !r.gone }
		r.link.Quit = r.quit
	}
	r.kept.Owed = append(r.kept.Owed, done)
	r.kept.take(request)
}

// tell sends what the member says to a renewal, in a turn. An error ends the stream.
func (r *renewals) tell(p *byteCall) {
	if err := p.given.failure(); err != nil {
		r.finish(err, func() { r.came(p) })
	} else {
		r.answer(func() { r.came(p) })
	}
}

// came takes an answer to the client. Some say then that they need no more.
func (r *renewals) came(p *byteCall) {
	r.asked = slices.DeleteFunc(r.asked, func(o *byteCall) bool { return o == p })
	p.End(*p.given)
	if len(r.asked) == 0 && !r.gone && r.wire.chance.Permille(100) {
		r.ends = true
		r.saidAll()
	}
}

// over ends what the client still waits for: it can't know what has come of that.
func (r *renewals) over() {
	r.wire.of.renewals = slices.DeleteFunc(r.wire.of.renewals, func(o *renewals) bool { return o == r })
	asked := r.asked
	r.asked = nil
	for _, p := range asked {
		p.End(Reply{Lost: true})
	}
}

// giveUp is called where a client has no patience left for a renewal. It may give up the whole stream.
func (r *renewals) giveUp(p *byteCall) {
	r.asked = slices.DeleteFunc(r.asked, func(o *byteCall) bool { return o == p })
	if r.wire.chance.Permille(300) {
		r.quit()
	}
}

func (r *renewals) quit() {
	r.hangUp()
	r.over()
}
