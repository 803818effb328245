package server

import (
	"context"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/transport"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/port"
)

// teller is a member that says who the members are. It returns its URL.
func teller(t *testing.T, members ...*pb.Member) string {
	t.Helper()
	listeners, err := transport.Listen([]string{"http://127.0.0.1:0"}, nil, listen.Options{})
	if err != nil {
		t.Fatal(err)
	}
	about, err := proto.Marshal(&pb.MemberListResponse{Members: members})
	if err != nil {
		t.Fatal(err)
	}
	tr := transport.New(transport.Config{Self: 1, Cluster: 7, Listeners: listeners, MemberListRequest: func() []byte { return about },
		Deliver: func(port.MemberID, []byte) {}, Logger: logging.NewPort(zap.NewNop())})
	t.Cleanup(func() { _ = tr.Close(context.Background()) })
	return "http://" + listeners[0].Addr().String()
}

// A new member has the address of one that was removed. Whoever lags still knows the former one, and does not know the new one.
func TestAskAround_TheFormerMemberAtAnAddressIsNotTheNewOne(t *testing.T) {
	own := []string{"http://127.0.0.1:1"}
	first := &pb.Member{ID: 1, Name: "first", PeerURLs: []string{"http://127.0.0.1:2"}}
	lags := teller(t, first, &pb.Member{ID: 2, Name: "former", PeerURLs: own})
	knows := teller(t, first, &pb.Member{ID: 3, PeerURLs: own})
	s := &instance{log: zap.NewNop(), sockets: &peerSockets{}}
	begins := &boot.Start{Flags: boot.Flags{Name: "new"}, Peers: bootPeers{s, t.Context(), time.Now()}}
	byName := map[string][]string{"first": first.PeerURLs, "new": own}
	for _, c := range []struct {
		urls []string
		self port.MemberID
		used bool
	}{
		{[]string{lags, knows}, 3, false},
		{[]string{knows, lags}, 3, false},
		{[]string{lags}, 2, true}, // it is asked again, for a while
	} {
		who, err := begins.QueryPeers(c.urls, byName, []string{"first", "new"})
		if err != nil || who.Self != c.self || who.Used != c.used || who.Cluster != 7 {
			t.Errorf("%v: got %+v, error %v", c.urls, who, err)
		}
	}
}
