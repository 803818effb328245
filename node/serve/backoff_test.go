package serve

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
)

type clockHost struct {
	Host
	now port.Instant
}

func (h *clockHost) Now() port.Instant { return h.now }
func (*clockHost) Lock()               {}
func (*clockHost) Unlock()             {}

func TestBackoff_ByAttempt(t *testing.T) {
	host := new(clockHost)
	c := &Call{carrier: New(Config{Host: host, ElectionTimeout: time.Second})}
	attempt := func(need call.Need, wantDelay time.Duration, wantRedirect bool) {
		t.Helper()
		delay, err := c.backoff(need)
		if delay != wantDelay || (err != nil) != wantRedirect {
			t.Fatalf("%+v: the delay is %v, and the error %v", need, delay, err)
		}
	}
	late, slow := call.Need{Digest: 1}, call.Need{Digest: 2, InTime: true}
	attempt(late, 0, true)
	attempt(late, time.Second, false)
	for range 2 { // a client with no other endpoint is served in the end
		for range slowAttempts {
			attempt(slow, 0, true)
		}
		attempt(slow, 0, false)
	}
	host.now = host.now.Add(time.Minute)
	attempt(late, 0, true)
}
