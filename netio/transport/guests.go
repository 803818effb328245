package transport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/detcd/detcd/node/links"
	"github.com/detcd/detcd/node/port"
)

// addUnlistedPeer takes in a guest (see links.Peers), who has greeted and been asked where it can be reached.
func (t *Transport) addUnlistedPeer(conn net.Conn, g links.Greeting) (*peer, error) {
	payload, err := readPayload(conn)
	if err != nil {
		return nil, fmt.Errorf("read the peer URLs of member %x: %w", uint64(g.From), err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || !t.known.Meet(g.From) {
		return nil, io.EOF // it calls again
	}
	if p := t.peers[g.From]; p != nil {
		return p, nil // SetPeers, or another connection, came first
	}
	urls := strings.Fields(string(payload))
	p := newPeer(t, port.Peer{ID: g.From, URLs: urls})
	t.addPeer(p)
	t.log(port.Info, "contacted by a peer that is not in the local member list yet", "remote-peer-id", g.From, "urls", strings.Join(urls, ","))
	return p, nil
}

// removeUnlistedPeer forgets a guest whose connection has ended.
func (t *Transport) removeUnlistedPeer(p *peer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.peers[p.id] == p && t.known.Dismiss(p.id) {
		delete(t.peers, p.id)
		p.stop()
	}
}

// ErrNoAnswer is what Inquire fails with where a member was reached that has nothing to say yet, or is of a build that can't.
var ErrNoAnswer = errors.New("the peer cannot provide the member list")
