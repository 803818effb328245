package transport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/links"
)

// addUnlistedPeer reads the URLs that follow a URLsRequested verdict, and adds the peer. See
// links.Peers.
func (t *Transport) addUnlistedPeer(conn net.Conn, g links.Handshake) (*peer, error) {
	payload, err := readPayload(conn)
	if err != nil {
		return nil, fmt.Errorf("read the peer URLs of member %x: %w", uint64(g.From), err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || !t.known.AddUnlisted(g.From) {
		return nil, io.EOF // the peer will redial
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

// removeUnlistedPeer removes a disconnected peer, if it is not in the member list.
func (t *Transport) removeUnlistedPeer(p *peer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.peers[p.id] == p && t.known.RemoveUnlisted(p.id) {
		delete(t.peers, p.id)
		p.stop()
	}
}

// ErrNoAnswer is returned by FetchMemberList if the member has no member list yet, or its build
// cannot send one.
var ErrNoAnswer = errors.New("the peer cannot provide the member list")
