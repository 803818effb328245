package links

import (
	"strings"
	"testing"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

func TestHandshake_RefusesBuildsBefore030(t *testing.T) {
	self := Self{ID: 1, Cluster: 7}
	own := port.Formats{Reads: format.Range{Oldest: 1, Newest: format.Newest}, Needs: format.Oldest}
	for name, build := range map[string]struct {
		protocol uint16
		reads    format.Version
		want     Verdict
	}{
		"0.1.0":                     {1, 0, WrongVersion},
		"format 12":                 {3, 12, WrongVersion},
		"0.2.0":                     {3, 13, WrongVersion},
		"0.3.0 and 0.4.0":           {3, 14, Accepted},
		"this one without a format": {Protocol, format.Newest - 1, Accepted},
	} {
		g := Handshake{Version: build.protocol, Oldest: 1, Cluster: 7, From: 2, To: 1,
			Formats: port.Formats{Reads: format.Range{Oldest: 1, Newest: build.reads}}}
		peers := NewPeers(self)
		peers.Set([]port.Peer{{ID: 2}})
		if got := peers.CheckHandshake(g, own); got != build.want {
			t.Errorf("%s dials: %v", name, got)
		}
		_, err := self.CheckResponse(2, g, own)
		if (err == nil) != (build.want == Accepted) ||
			err != nil && !strings.Contains(err.Error(), "stop all members") {
			t.Errorf("%s responds: %v", name, err)
		}
	}
}
