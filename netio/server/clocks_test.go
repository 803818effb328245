package server

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/transport"
)

func TestClocks_LatencyIsNoDrift(t *testing.T) {
	for theirs, want := range map[int64]time.Duration{97: -3, 100: 0, 105: 0, 110: 0, 112: 2} {
		got := clockDrift(time.Unix(100, 0), time.Unix(theirs, 0), time.Unix(110, 0))
		if got != want*time.Second {
			t.Errorf("the peer reports %d between 100 and 110: drift %v", theirs, got)
		}
	}
}

func TestClocks_WarnsOnlyAboutAPeerThatDiffers(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	s := startThree(t, func(c *config.Member) { c.Logger = zap.New(core) })[0]
	warnings := func() []observer.LoggedEntry { return logs.FilterFieldKey("clock-drift").All() }
	await(t, "time of a real peer", func() bool {
		_, ok := s.instance().probeTime(t.Context(), s.instance().peers.Peers()[0].URLs[0])
		return ok
	})
	s.instance().checkClocks()
	if got := warnings(); len(got) > 0 {
		t.Fatalf("with one clock: %v", got)
	}
	serve := func(body func() any) string {
		peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(body())
		}))
		t.Cleanup(peer.Close)
		return peer.URL
	}
	timeless := serve(func() any { return struct{}{} })
	for i, drift := range []time.Duration{7 * time.Minute, -time.Hour} {
		skewed := serve(func() any { return map[string]any{"Now": time.Now().Add(drift)} })
		s.instance().checkClock(transport.PeerStatus{ID: 0xab,
			URLs: []string{timeless, skewed, skewed}})
		if len(warnings()) != i+1 {
			t.Fatalf("drift %v: warnings %v", drift, warnings())
		}
		fields := warnings()[i].ContextMap()
		reported := fields["clock-drift"].(time.Duration).Round(time.Minute)
		if fields["remote-peer-id"] != "ab" || reported != drift {
			t.Errorf("drift %v: %v", drift, fields)
		}
	}
}
