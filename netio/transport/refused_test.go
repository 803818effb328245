package transport

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/node/port"
)

// goneAt opens a member that notes whose processes have ended.
func goneAt(t *testing.T, id port.MemberID, url string) (*station, chan port.MemberID) {
	t.Helper()
	gone := make(chan port.MemberID, 100)
	return openOn(t, id, url, nil, func(c *Config) { c.Gone = func(peer port.MemberID) { gone <- peer } }), gone
}

func TestTransport_TellsThatAProcessHasEnded(t *testing.T) {
	dir := processtest.SocketDir(t)
	for name, url := range map[string]string{"TCP": "http://127.0.0.1:0", "Unix": "unix://" + filepath.Join(dir, "b")} {
		t.Run(name, func(t *testing.T) {
			a, gone := goneAt(t, 1, "http://127.0.0.1:0")
			b := openOn(t, 2, url, nil, nil)
			introduceAll(a, b)
			reach(t, a, b, 2, "there")
			reach(t, b, a, 1, "and back")
			if err := b.Close(context.Background()); err != nil {
				t.Fatal(err)
			}
			select {
			case peer := <-gone:
				if peer != 2 {
					t.Errorf("%d has ended; want 2", peer)
				}
			case <-time.After(limit):
				t.Fatal("nobody has told that the process has ended")
			}
			failures := func() uint64 { s, _ := a.Peer(2); return s.DialFailures }
			seen := failures()
			eventually(t, "three more attempts to dial", func() bool { return failures() >= seen+3 })
			if len(gone) > 0 {
				t.Error("it was told again, though there was no connection since")
			}
		})
	}
}

// A member that was never there has not ended, nor has one whose connection is lost while its socket takes new ones, or while the machine is silent.
func TestTransport_ALostConnectionIsNoEnd(t *testing.T) {
	a, gone := goneAt(t, 1, "http://127.0.0.1:0")
	b := open(t, 2, nil)
	p, url := newProxy(t, b)
	a.SetPeers([]port.Peer{{ID: 2, URLs: []string{url}}, {ID: 3, URLs: []string{"http://127.0.0.1:1"}}})
	b.SetPeers([]port.Peer{{ID: 1, URLs: []string{a.url}}})
	reach(t, a, b, 2, "there")
	p.Set(processtest.Fault{Refuse: true})
	failures := func(id port.MemberID) uint64 { s, _ := a.Peer(id); return s.DialFailures }
	eventually(t, "some attempts to dial", func() bool { return failures(2) > 3 && failures(3) > 3 })
	p.Set(processtest.Fault{})
	reach(t, a, b, 2, "there again")
	if len(gone) > 0 {
		t.Errorf("the process of %d is said to have ended", <-gone)
	}
}
