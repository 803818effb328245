package client

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/requests"
	"github.com/detcd/detcd/sim/internal/verdict"
)

// Calm is a time, after all trouble, in which clients go on and nothing goes wrong: no fault, no lost message, a leader that stands. So whatever is asked
// then, or owed, has to come within a bound. Nothing else in a run can tell an answer that never comes from one that a fault has cost.
type Calm struct {
	linearizability.Calm
	On      bool
	OpsMost int // of the whole history
	waits   []requests.Wait
	// Stalls is until when a member is to stand still for a moment; 0: none is.
	Stalls int64
}

const (
	// CalmWithin is the bound. A lost message is not sent again before an election timeout, but none is lost. What takes longest is a log's write on a slow
	// disk, several of them in a row, on two members.
	CalmWithin = 3 * time.Second
	// CalmOps is how many requests clients make in that time, at most.
	CalmOps = 80
)

// extendTimeout is how long a client waits, from now on, that wanted to wait for d. In calm times it waits at
// least until the answer has to be there, which may be later where a member stands still.
func (c *Calm) extendTimeout(now int64, d time.Duration) time.Duration {
	if !c.On {
		return d
	}
	return max(d, time.Duration(max(c.Stalls-now, 0))+CalmWithin+time.Second)
}

// recordReply notes what came of a call.
func (c *Calm) recordReply(e *Call, reply Reply, now int64) {
	if !c.On || e.startedAt < c.From || e.waitsForClients || e.Hasty {
		return
	}
	w := requests.Wait{What: fmt.Sprintf("a call of client %d at %s", e.conn.ID, e.To.Name), Asked: e.startedAt, Ended: now, Came: reply.Got || reply.Refused}
	switch v := reply.Value.(type) {
	case error:
		w.Refuse = v
	case Answer:
		w.Refuse = v.Err
	}
	if verdict.StalledDisk.If(&e.conn.Run.Counts, reply.diskStalled && w.Refuse != nil) {
		w.Refuse = nil // a disk can be that slow without a fault. Then the member refuses reads soon, so that clients ask another one
	}
	c.waits = append(c.waits, w)
}
