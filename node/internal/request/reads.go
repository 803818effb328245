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

// Reads are the linearizable reads under way, by raft's ReadIndex (thesis, section 6.4): a read may be answered from the state
// at an index that was committed when a quorum still followed the leader, after the read began. Reads that wait together are one round. A round
// that is confirmed has landed, and waits for the state machine to reach its index.
type Reads struct {
	env     *core.Env
	askRaft func(context []byte) // for the index of a round
	window  *window.Window[local, *statemachine.View, round]
	views   *state.Views
	ports   *Ports
	writer  *raftlog.Log
	crowd   *Backlog
	// atSource takes the reads that a shadow can't answer by itself.
	atSource func(done func(*statemachine.View, error))
	// postponed says that a round could not be asked for yet (see mayAsk).
	postponed bool
}

// local is a read's Rank.Local.
type local bool

type round struct{ index uint64 } // once it is confirmed

type readRound = window.Batch[local, *statemachine.View, round]

// NewReads returns the linearizable read path of a member.
func NewReads(
	c *core.Env, ports *Ports, hooks *Hooks, raft *core.RawNode, w *raftlog.Log, v *state.Views,
	crowd *Backlog,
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
		Renumber:           true, // a late answer to an earlier asking never counts for a later one
	}, r, c.Later)
	return r
}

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

// Flush begins a round for all reads that wait.
func (r *Reads) Flush() { r.window.Flush(r.env.Now()) }

// BeginTerm asks for all rounds anew: there is another leader.
func (r *Reads) BeginTerm() {
	if r.env.Leader() != 0 {
		r.window.ResendAll(r.env.Now())
	}
}

// Tick asks again where no answer came, and gives up what took too long.
func (r *Reads) Tick() { r.window.Tick(r.env.Now()) }

// Stop answers everything that waits.
func (r *Reads) Stop() { r.window.StopWith(core.ErrStopped) }

// CanJoin implements carrier: a round is for all that wait.
func (r *Reads) CanJoin(*readRound, *window.Request[local, *statemachine.View]) bool { return true }

var markReadTooEarly = mark.New("a new leader is asked to read before an entry of its term is applied")

// Send implements carrier: it asks raft.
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

// contextBytes is the size of a round's context: the member that asks, its incarnation, the round's number.
const contextBytes = 3 * 8

// find returns the round that a context names, nil if it is none of this run that is under way.
func (r *Reads) find(context []byte) *readRound {
	if len(context) != contextBytes || binary.LittleEndian.Uint64(context) != uint64(r.env.ID()) ||
		binary.LittleEndian.Uint64(context[8:]) != r.env.Incarnation() {
		return nil
	}
	return r.window.Find(binary.LittleEndian.Uint64(context[16:]))
}

// MayBeLost implements carrier: also a leader asks the others.
func (r *Reads) MayBeLost() bool { return true }

// TimeoutError implements carrier.
func (r *Reads) TimeoutError(port.Instant, *readRound) error { return rpctypes.ErrGRPCTimeout }

// mayAsk says whether the answer to a question asked now can be trusted, and whether there is someone to ask. A leader has to apply an
// entry of its own term first: before that it does not know how far the log was committed. Raft sees to that, except where the
// leader is the only voter: then it answers with whatever commit index was on the disk, which may be older than what was acknowledged.
func (r *Reads) mayAsk() bool {
	if !r.env.IsLeader() {
		return r.env.Leader() != 0
	}
	return r.env.AppliedOwnTerm()
}

// SendPostponed asks for the rounds that could not be asked for before.
func (r *Reads) SendPostponed() {
	if r.postponed && r.mayAsk() {
		r.postponed = false
		r.window.SendUnsent(r.env.Now())
	}
}

var markRoundLate = mark.New("a read round is confirmed that was given up, or asked anew")

// Confirm takes raft's answers: these rounds may be served once their index is applied.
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

var (
	markRoundWaits   = mark.New("a read round is confirmed, and its index is not applied yet")
	markRoundStalled = mark.Rare("a read is given up at once, as the disk of the log stalls")
)

// Serve answers the confirmed rounds that the published state has reached.
func (r *Reads) Serve() {
	applied, _ := r.env.Machine().Applied()
	for f := range r.window.Parked {
		if f.State.index > applied {
			markRoundWaits.Hit()
			if r.writer.Stalled() {
				// Nothing is applied before it is on this disk. Another member can answer the client.
				markRoundStalled.Hit()
				r.window.Fail(f, rpctypes.ErrGRPCTimeout)
			}
			continue
		}
		readers := r.window.Finish(f)
		if r.env.Machine().Phase().Follows() {
			if readers = r.passOn(readers); len(readers) == 0 {
				continue
			}
		}
		// The newest view: at least as new as the index asked for. Each reader releases it.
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

// passOn has the source asked for the reads of a shadow, and returns those that need not wait for
// it.
func (r *Reads) passOn(all []window.Request[local, *statemachine.View]) (own []window.Request[local,
	*statemachine.View]) {
	for _, one := range all {
		if one.Payload {
			own = append(own, one)
		} else {
			r.atSource(one.Done)
		}
	}
	return own
}

// Pending counts the unanswered reads.
func (r *Reads) Pending() int { return r.window.Len() }

// Retries counts the ReadIndex requests that the leader did not answer in time.
func (r *Reads) Retries() uint64 { return r.window.Retries() }

// Failures counts the reads that were given up.
func (r *Reads) Failures() uint64 { return r.window.Failures() }

// CanFlush reports whether Flush would send a ReadIndex request.
func (r *Reads) CanFlush() bool { return r.window.CanFlush() }
