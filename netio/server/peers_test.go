package server

import (
	"net/url"
	"testing"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/logging"
)

func TestLocalAddr(t *testing.T) {
	for advertised, want := range map[string]string{
		"http://10.0.0.7:2380":   "10.0.0.7",
		"http://[fd00::7]:2380":  "fd00::7",
		"http://127.0.0.1:2380":  "<nil>",
		"http://0.0.0.0:2380":    "<nil>",
		"http://host.test:2380":  "<nil>",
		"unix://member.sock:380": "<nil>",
	} {
		u, err := url.Parse(advertised)
		if err != nil {
			t.Fatal(err)
		}
		c := config.Member{SetMemberLocalAddr: true, AdvertisePeerURLs: []url.URL{{Scheme: "http", Host: "localhost:2380"}, *u}}
		if got := localAddr(&c, logging.NewPort(zap.NewNop())).String(); got != want {
			t.Errorf("%s: %s, want %s", advertised, got, want)
		}
		if c.SetMemberLocalAddr = false; localAddr(&c, nil) != nil {
			t.Errorf("%s: there is one though nobody asks", advertised)
		}
	}
}
