package serve

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/port"
)

type clockHost struct {
	Host
	now port.Instant
}

func (h *clockHost) Now() port.Instant { return h.now }
func (*clockHost) Lock()               {}
func (*clockHost) Unlock()             {}

// timedLink is a call's transport with a deadline, or without one if that is 0.
type timedLink struct {
	Transport
	host     *clockHost
	deadline port.Instant
}

func (l timedLink) TimeLeft() time.Duration { return max(l.deadline.Sub(l.host.now), 0) }

func TestBackoff_DelaysOnlyRetries(t *testing.T) {
	const timeout = 24 * time.Second
	host := &clockHost{now: 1}
	runtime := New(Config{Host: host, ElectionTimeout: time.Second})
	attempt := func(need call.Need, deadline port.Instant, wantDelay, wantRedirect bool) {
		t.Helper()
		c := &Call{runtime: runtime, link: timedLink{host: host, deadline: deadline}}
		delay, err := c.backoff(need)
		if (delay > 0) != wantDelay || (err != nil) != wantRedirect {
			t.Fatalf("%+v: the delay is %v, and the error %v", need, delay, err)
		}
		host.now = host.now.Add(time.Millisecond)
	}
	late, slow := call.Need{Digest: 1}, call.Need{Digest: 2, MeetsDeadline: true}
	first := host.now.Add(timeout)
	attempt(late, first, false, true)
	attempt(late, first, true, false)
	for range 10 { // a client that polls one key
		attempt(late, host.now.Add(timeout), false, true)
	}
	attempt(late, first, true, false)

	attempt(slow, first, false, true)
	attempt(slow, first, false, false) // a client with no other endpoint is served

	host.now = host.now.Add(time.Minute)
	attempt(late, 0, false, true)
	attempt(late, 0, true, false)
}

func TestBackoff_ALongDeadlineDelaysNoLaterCall(t *testing.T) {
	host := &clockHost{now: 1}
	runtime := New(Config{Host: host, ElectionTimeout: time.Second})
	timeout := time.Hour
	for i := range 5 {
		c := &Call{runtime: runtime, link: timedLink{host: host, deadline: host.now.Add(timeout)}}
		if delay, _ := c.backoff(call.Need{Digest: 1}); delay > 0 {
			t.Errorf("the first attempt of call %d is delayed by %v", i, delay)
		}
		timeout = 5 * time.Second
		host.now = host.now.Add(timeout)
	}
}

// Otherwise both would use up clientv3's attempts long before their deadlines.
func TestBackoff_DelaysTheRetriesOfTwoEqualCalls(t *testing.T) {
	host := &clockHost{now: 1}
	runtime := New(Config{Host: host, ElectionTimeout: time.Second})
	deadlines := []port.Instant{host.now.Add(10 * time.Second), host.now.Add(12 * time.Second)}
	for attempt := range 5 {
		for _, deadline := range deadlines {
			c := &Call{runtime: runtime, link: timedLink{host: host, deadline: deadline}}
			if delay, _ := c.backoff(call.Need{Digest: 1}); (delay > 0) != (attempt > 0) {
				t.Errorf("attempt %d is delayed by %v", attempt, delay)
			}
			host.now = host.now.Add(25 * time.Millisecond)
		}
	}
}

func TestBackoff_TellsThousandsOfCallsApart(t *testing.T) {
	host := &clockHost{now: 1}
	runtime := New(Config{Host: host, ElectionTimeout: time.Second})
	timeouts := []time.Duration{5 * time.Second, time.Minute}
	start := host.now
	for attempt := range 2 {
		for i := range 20_000 {
			link := timedLink{host: host, deadline: start.Add(timeouts[i%2])}
			c := &Call{runtime: runtime, link: link}
			delay, _ := c.backoff(call.Need{Digest: uint32(i) << 10})
			if (delay > 0) != (attempt > 0) {
				t.Fatalf("attempt %d of call %d is delayed by %v", attempt, i, delay)
			}
		}
		host.now = host.now.Add(25 * time.Millisecond)
	}
}
