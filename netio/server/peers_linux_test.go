package server

import (
	"errors"
	"net/url"
	"syscall"
	"testing"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/logging"
)

// A new process takes over from an old one while both listen: at the members' port, too.
func TestListenPeers_SharesThePortWhereAskedTo(t *testing.T) {
	log := logging.NewPort(zap.NewNop())
	for _, reuse := range []bool{true, false} {
		c := config.Member{ReusePort: reuse, ListenPeerURLs: []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}}
		first, err := listenPeers(&c, nil, log)
		if err != nil {
			t.Fatal(err)
		}
		defer first.close()
		c.ListenPeerURLs[0].Host = first.listeners[0].Addr().String()
		second, err := listenPeers(&c, nil, log)
		if reuse && err != nil || !reuse && !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("--socket-reuse-port=%v: %v", reuse, err)
		}
		if err == nil {
			defer second.close()
		}
	}
}
