package request

import (
	"encoding/binary"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/internal/window"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// contextBytes is the size of a ReadIndex context: member id, incarnation and batch number.
const contextBytes = 3 * 8

var (
	markReadTooEarly = mark.New("a new leader is asked to read before an entry of its term is " +
		"applied")
	markRoundLate    = mark.New("a read round is confirmed that was given up, or asked anew")
	markRoundWaits   = mark.New("a read round is confirmed, and its index is not applied yet")
	markRoundStalled = mark.Rare("a read is given up at once, as the disk of the log stalls")
)

// Reads serves linearizable reads with Raft's ReadIndex (Raft thesis, section 6.4). The read index
// is the commit index of a leader that a quorum has confirmed after the read began. The read may be
// served from any state that has applied that index.
//
// Reads that wait together form a batch, which shares one ReadIndex request. A confirmed batch is
// parked in the window until the state machine reaches its index.
type Reads struct {
	env     *core.Env
	askRaft func(context []byte) // passes a ReadIndex request to Raft
	window  *window.Window[local, *statemachine.View, round]
	views   *state.Views
	ports   *Ports
	writer  *raftlog.Log
	crowd   *Backlog
	// atSource is Hooks.ReadAtSource.
	atSource func(done func(*statemachine.View, error))
	// postponed is set while a batch waits for mayAsk to become true.
	postponed bool
}

// local is the Rank.Local of a read.
type local bool

// round is the state of a batch of reads.
type round struct {
	index uint64 // the read index, once it is confirmed
}

type (
	readRound   = window.Batch[local, *statemachine.View, round]
	pendingRead = window.Request[local, *statemachine.View]
)

// NewReads returns the linearizable read path of a member.
func NewReads(
	c *core.Env, ports *Ports, hooks *Hooks, raft *core.RawNode, w *raftlog.Log,
	v *state.Views, crowd *Backlog,
) *Reads {
	r := &Reads{
		env:      c,
		ports:    ports,
		askRaft:  raft.RequestReadIndex,
		views:    v,
		writer:   w,
		crowd:    crowd,
		atSource: hooks.ReadAtSource,
	}
	retry := time.Duration(c.Config().Limits.ReadRetryTicks) * c.Config().TickInterval
	r.window = window.New(window.Options{
		MaxInFlight:        c.Config().Limits.ReadRounds,
		MixClasses:         true,
		MaxRequests:        c.Config().MaxPendingRequests,
		Timeout:            c.Config().RequestTimeout,
		ExpireIndividually: true,
		Retry:              retry,
		RetryUnsent:        retry,
		NumberedFrom:       c.Config().Limits.NumberedFrom,
		Renumber:           true, // a late response must not confirm a retry
	}, r, c.Later)
	return r
}

// Linearize requests a view that contains every write acknowledged before this call, by any member.
// done is called at the end of this turn or a later one. It gets an error, or a pinned view that it
// must release.
func (r *Reads) Linearize(rank core.Rank, done func(*statemachine.View, error)) {
	if v, ok := r.views.TryLinearize(); ok {
		r.env.Later(func() { done(v, nil) })
		return
	}
	if !rank.Owed && !r.window.Admits(rank, 0) {
		r.crowd.refuse(rank)
		r.env.Later(func() { done(nil, rpctypes.ErrGRPCRequestTooManyRequests) })
		return
	}
	r.env.RequestTurn()
	r.window.Add(r.env.Now(), rank, local(rank.Local), 0, done)
}

// Flush sends one ReadIndex request for all queued reads, if the window allows.
func (r *Reads) Flush() { r.window.Flush(r.env.Now()) }

// CanFlush reports whether Flush would send a ReadIndex request.
func (r *Reads) CanFlush() bool { return r.window.CanFlush() }

// BeginTerm sends all unconfirmed ReadIndex requests to the new leader.
func (r *Reads) BeginTerm() {
	if r.env.Leader() != 0 {
		r.window.ResendAll(r.env.Now())
	}
}

// Tick times out reads, and retries the ReadIndex requests that got no response.
func (r *Reads) Tick() { r.window.Tick(r.env.Now()) }

// Stop fails all pending reads.
func (r *Reads) Stop() { r.window.StopWith(core.ErrStopped) }

// SendPostponed sends the ReadIndex requests that had to wait for a leader, or for this leader to
// apply an entry of its term.
func (r *Reads) SendPostponed() {
	if r.postponed && r.mayAsk() {
		r.postponed = false
		r.window.SendUnsent(r.env.Now())
	}
}

// Confirm records the read indexes from a Ready. Serve responds once they are applied.
func (r *Reads) Confirm(states []raft.ReadState) {
	for _, s := range states {
		if f := r.find(s.RequestCtx); f != nil {
			f.State.index = s.Index
			r.window.Park(f)
		} else {
			markRoundLate.Hit()
		}
	}
}

// Serve responds to the confirmed reads whose index is applied. The applied state must have been
// published.
func (r *Reads) Serve() {
	applied, _ := r.env.Machine().Applied()
	for f := range r.window.Parked {
		if f.State.index > applied {
			markRoundWaits.Hit()
			if r.writer.Stalled() {
				// An entry is applied only after it is on this member's disk. Fail now, so that the
				// client can try another member.
				markRoundStalled.Hit()
				r.window.Fail(f, rpctypes.ErrGRPCTimeout)
			}
			continue
		}
		readers := r.window.Finish(f)
		if r.env.Machine().Phase().Follows() {
			readers = r.passOn(readers)
			if len(readers) == 0 {
				continue
			}
		}
		// The newest view is at least as new as the read index. Each reader releases one pin.
		v := r.views.AcquireView()
		for range readers[1:] {
			v.Acquire()
		}
		r.env.Later(func() {
			for i := range readers {
				readers[i].Done(v, nil)
			}
		})
	}
}

// Pending counts the unanswered reads.
func (r *Reads) Pending() int { return r.window.Len() }

// Retries counts the ReadIndex requests that the leader did not answer in time.
func (r *Reads) Retries() uint64 { return r.window.Retries() }

// Failures counts the reads that were given up.
func (r *Reads) Failures() uint64 { return r.window.Failures() }

// CanJoin implements window.Sender. All queued reads share one ReadIndex request.
func (r *Reads) CanJoin(*readRound, *pendingRead) bool { return true }

// Send implements window.Sender. It passes the batch's ReadIndex request to Raft.
func (r *Reads) Send(f *readRound) bool {
	if !r.mayAsk() {
		markReadTooEarly.HitIf(r.env.IsLeader())
		r.postponed = true
		return false
	}
	context := make([]byte, 0, contextBytes)
	context = binary.LittleEndian.AppendUint64(context, uint64(r.env.ID()))
	context = binary.LittleEndian.AppendUint64(context, r.env.Incarnation())
	context = binary.LittleEndian.AppendUint64(context, f.Number())
	r.askRaft(context)
	return true
}

// MayBeLost implements window.Sender. Even a leader depends on messages to confirm a read.
func (r *Reads) MayBeLost() bool { return true }

// TimeoutError implements window.Sender.
func (r *Reads) TimeoutError(port.Instant, *readRound) error { return rpctypes.ErrGRPCTimeout }

// find returns the unconfirmed batch of this run that a ReadIndex context names, or nil.
func (r *Reads) find(context []byte) *readRound {
	if len(context) != contextBytes ||
		binary.LittleEndian.Uint64(context) != uint64(r.env.ID()) ||
		binary.LittleEndian.Uint64(context[8:]) != r.env.Incarnation() {
		return nil
	}
	return r.window.Find(binary.LittleEndian.Uint64(context[16:]))
}

// mayAsk reports whether there is a leader whose read index can be trusted.
//
// A leader knows the commit index only after it has applied an entry of its own term. Raft waits
// for that, unless the leader is the only voter. Then Raft responds with the commit index that it
// read from disk, which may be older than an acknowledged write.
func (r *Reads) mayAsk() bool {
	if !r.env.IsLeader() {
		return r.env.Leader() != 0
	}
	return r.env.AppliedOwnTerm()
}

// passOn hands over the reads that a shadow must confirm with its source cluster. It returns the
// local reads, which need no such confirmation.
func (r *Reads) passOn(all []pendingRead) (own []pendingRead) {
	for _, one := range all {
		if one.Payload {
			own = append(own, one)
		} else {
			r.atSource(one.Done)
		}
	}
	return own
}
