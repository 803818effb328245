package migrate

import (
	"net/url"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

func TestCompare_MatchesPortsByWhoCanReachThem(t *testing.T) {
	plain := func(address string, accepted bool) ProbeResult {
		return ProbeResult{Peer, address, plainHTTP, accepted}
	}
	etcd := ProbeResults{All: []ProbeResult{plain("127.0.0.1:2380", true),
		plain("10.0.0.1:2380", false)}}
	for _, c := range []struct {
		detcd            ProbeResult
		opened, warnings int
	}{
		{plain("127.0.0.1:2380", true), 0, 0},
		{plain("localhost:12380", true), 0, 0},
		{plain("10.0.0.1:12380", false), 0, 0},
		{plain("10.0.0.1:12380", true), 1, 0},
		{plain("0.0.0.0:2380", true), 1, 0},
		{plain("127.0.0.1:2380", false), 0, 1},
		{ProbeResult{Client, "10.0.0.1:2379", plainHTTP, false}, 0, 1}, // no read was probed
	} {
		got := Compare(etcd, ProbeResults{All: []ProbeResult{c.detcd}})
		if len(got.Opened) != c.opened || len(got.Warnings) != c.warnings {
			t.Errorf("%+v: %+v", c.detcd, got)
		}
	}
}

func TestProbe_AClosedPortIsNoRefusal(t *testing.T) {
	urls := []url.URL{{Scheme: "https", Host: processtest.Addresses(t, 1)[0]}}
	if err := new(ProbeResults).Probe(Client, urls); err == nil || !strings.Contains(err.Error(), "dial") {
		t.Errorf("got %v", err)
	}
}

func TestAssignment(t *testing.T) {
	for entry, want := range map[string]string{
		"A=m1=https://a:1,m2": "A=m1=https://a:1,m2", "A=": "A=", "A=*": `A="*"`,
		"A=it's \"$x\" \\`": `A="it's \"\$x\" \\\` + "`\"",
	} {
		if got := Assignment(entry); got != want+"\n" {
			t.Errorf("%s: got %s", entry, got)
		}
	}
}
