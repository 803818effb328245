package transport

import (
	"context"
	"fmt"
	"time"

	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/wire/links"
)

// FetchMemberList anonymously requests the member list from the member at a peer URL. It returns
// the cluster id, and the result of that member's Config.MemberListRequest.
func FetchMemberList(ctx context.Context, url string, credentials *tls.Credentials) (cluster uint64, memberList []byte, err error) {
	conn, err := dialURL(ctx, url, credentials)
	if err != nil {
		return 0, nil, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if _, err := conn.Write(encodeHandshake(links.Handshake{Version: links.Protocol, Oldest: links.ProtocolOldest})); err != nil {
		return 0, nil, err
	}
	g, err := readHandshake(conn)
	if err != nil {
		return 0, nil, err
	}
	if g.Verdict != links.MemberListRequest {
		return 0, nil, fmt.Errorf("%w: %v", ErrNoAnswer, g.Verdict)
	}
	if memberList, err = readPayload(conn); err == nil && len(memberList) == 0 {
		err = ErrNoAnswer
	}
	return g.Cluster, memberList, err
}
