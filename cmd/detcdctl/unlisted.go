package main

import (
	"github.com/detcd/detcd/netio/clusterhealth"
)

// An unlistedProber queries endpoints in the background, so that a hung one delays no refresh.
type unlistedProber struct {
	prober  *prober
	pending chan []clusterhealth.Response // nil unless a query is in flight or unread
	latest  []clusterhealth.Response
}

// start begins a query, unless one is pending.
func (u *unlistedProber) start() {
	if u.pending != nil {
		return
	}
	result := make(chan []clusterhealth.Response, 1)
	u.pending = result
	go func() { result <- u.prober.evidence(queryAll(u.prober, u.prober.fetchActivity)) }()
}

// responses returns the newest result. It waits only for the first, without which a split would
// look healthy.
func (u *unlistedProber) responses() []clusterhealth.Response {
	if u.latest == nil || len(u.pending) > 0 {
		u.wait()
	}
	return u.latest
}

func (u *unlistedProber) wait() {
	if u.pending != nil {
		u.latest = <-u.pending
		u.pending = nil
	}
}

// close must follow the cancellation of the prober's context.
func (u *unlistedProber) close() {
	u.wait()
	u.prober.disconnect()
}
