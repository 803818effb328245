package client

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/requests"
	"github.com/detcd/detcd/sim/check/skips"
)

// FaultFree is the steady-state phase: clients keep working, with no faults, no lost messages and a
// stable leader. Every response must then arrive within a bound. No other phase can distinguish a
// response that is never sent from one lost to a fault.
type FaultFree struct {
	observed.FaultFreePeriod
	On     bool
	MaxOps int // limit on the length of the whole history
	waits  []requests.Wait
	// Stalls is when a member's brief pause ends, or 0.
	Stalls int64
}

const (
	// FaultFreeWithin is the latency bound. It need not cover retransmission after an election
	// timeout, as no message is lost. The worst case is several consecutive WAL writes on the slow
	// disks of two members.
	FaultFreeWithin = 3 * time.Second
	// FaultFreeOps is the maximum number of requests in the phase.
	FaultFreeOps = 80
)

// extendTimeout returns a client's timeout d, extended in the steady state to outlast the latency
// bound and any member's pause.
func (c *FaultFree) extendTimeout(now int64, d time.Duration) time.Duration {
	if !c.On {
		return d
	}
	return max(d, time.Duration(max(c.Stalls-now, 0))+FaultFreeWithin+time.Second)
}

// recordReply records a call's latency and outcome.
func (c *FaultFree) recordReply(call *Call, reply Reply, now int64) {
	if !c.On || call.startedAt < c.From || call.waitsForClients || call.ShortTimeout {
		return
	}
	w := requests.Wait{Description: fmt.Sprintf("a call of client %d at %s", call.conn.ID, call.To.Name), SentAt: call.startedAt, EndedAt: now, Responded: reply.Got || reply.Refused}
	switch v := reply.Value.(type) {
	case error:
		w.Err = v
	case Answer:
		w.Err = v.Err
	}
	if skips.StalledDisk.If(&call.conn.Run.Counts, reply.diskStalled && w.Err != nil) {
		// even a healthy disk can be that slow; the member then refuses reads early, so that
		// clients fail over
		w.Err = nil
	}
	c.waits = append(c.waits, w)
}
