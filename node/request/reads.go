package request

import (
	"encoding/binary"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/retryqueue"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/statemachine"
)

// contextBytes is the size of a ReadIndex context: member id, incarnation and batch number.
const contextBytes = 3 * 8

var (
	markReadTooEarly = mark.New(
		"a new leader receives a read before an entry of its term is applied")
	markReadIndexLate = mark.New(
		"a ReadIndex response arrives after its request has failed or was answered")
	markReadIndexUnapplied = mark.New("a read index is confirmed but not applied yet")
	markReadStalled        = mark.Rare(
		"a read fails at once because the member cannot apply entries")
)

// Reads serves linearizable reads with Raft's ReadIndex (Raft thesis, section 6.4). The read index
// is the commit index of a leader that a quorum has confirmed after the read began. The read may be
// served from any state that has applied that index.
//
// Reads that wait together form a batch, which shares one ReadIndex request. A confirmed batch is
// parked in the window until the state machine reaches its index. No read joins a batch once it is
// sent, so the response to any of its attempts confirms it, however late.
type Reads struct {
	env              *core.Env
	requestReadIndex func(context []byte) // passes a ReadIndex request to Raft
	window           *retryqueue.Queue[readRequest, *statemachine.View, readBatchState]
	views            *state.Views
	ports            *Ports
	cannotApply      func(retries bool) error // Hooks.CannotApply
	backlog          *Backlog
	// readAtSource is Hooks.ReadAtSource.
	readAtSource func(done func(*statemachine.View, error))
	// postponed is set while a batch waits for canRequestIndex to become true.
	postponed bool
}

// readRequest is the payload of a read.
type readRequest struct {
	local     bool               // Rank.Local
	retries   bool               // Rank.Retries
	confirmed func(index uint64) // from Ports.TraceRead, or nil
}

// readBatchState is the state of a batch of reads.
type readBatchState struct {
	index uint64 // the read index, once it is confirmed
}

type (
	readBatch   = retryqueue.Batch[readRequest, *statemachine.View, readBatchState]
	pendingRead = retryqueue.Request[readRequest, *statemachine.View]
)

// NewReads returns the linearizable read path of a member.
func NewReads(
	env *core.Env, ports *Ports, hooks *Hooks, raft *core.RawNode, views *state.Views,
	backlog *Backlog,
) *Reads {
	r := &Reads{
		env:              env,
		ports:            ports,
		requestReadIndex: raft.RequestReadIndex,
		views:            views,
		cannotApply:      hooks.CannotApply,
		backlog:          backlog,
		readAtSource:     hooks.ReadAtSource,
	}
	retry := time.Duration(env.Config().Limits.ReadRetryTicks) * env.Config().TickInterval
	r.window = retryqueue.New(retryqueue.Options{
		MaxInFlight:  env.Config().Limits.ReadRounds,
		MixClasses:   true,
		MaxRequests:  env.Config().MaxPendingRequests,
		Timeout:      env.Config().RequestTimeout,
		Retry:        retry,
		Backoff:      true,
		MaxRetry:     max(retry, env.ElectionTimeout()),
		RetryUnsent:  retry,
		NumberedFrom: env.Config().Limits.FirstSequence,
	}, r, env.AfterTurn)
	return r
}

// Linearize requests a view that contains every write acknowledged before this call, by any member.
// done is called at the end of this turn or a later one. It gets an error, or a pinned view that it
// must release.
func (r *Reads) Linearize(priority core.Priority, done func(*statemachine.View, error)) {
	if v, ok := r.views.TryLinearize(); ok {
		r.env.AfterTurn(func() { done(v, nil) })
		return
	}
	if !priority.FollowUp && !r.window.Admits(priority, 0) {
		r.backlog.recordRejection(priority)
		r.env.AfterTurn(func() { done(nil, rpctypes.ErrGRPCRequestTooManyRequests) })
		return
	}
	r.env.RequestTurn()
	read := readRequest{local: priority.Local, retries: priority.Retries}
	if r.ports.TraceRead != nil {
		read.confirmed = r.ports.TraceRead()
	}
	r.window.Add(r.env.Now(), priority, read, 0, done)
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
	if r.postponed && r.canRequestIndex() {
		r.postponed = false
		r.window.SendUnsent(r.env.Now())
	}
}

// Confirm records the read indexes from a Ready. Serve responds once they are applied.
func (r *Reads) Confirm(states []raft.ReadState) {
	for _, s := range states {
		if b := r.findBatch(s.RequestCtx); b != nil {
			b.State.index = s.Index
			r.window.Park(b)
			r.traceConfirmed(b)
		} else {
			markReadIndexLate.Hit()
		}
	}
}

func (r *Reads) traceConfirmed(b *readBatch) {
	if r.ports.TraceRead == nil {
		return
	}
	for _, read := range b.Requests() {
		read.Payload.confirmed(b.State.index)
	}
}

// Serve responds to the confirmed reads whose index is applied. The applied state must have been
// published.
func (r *Reads) Serve() {
	applied, _ := r.env.Machine().Applied()
	for b := range r.window.Parked {
		if b.State.index > applied {
			markReadIndexUnapplied.Hit()
			if err := r.cannotApply(true); err != nil {
				// Fail now, so that the client can try another member.
				markReadStalled.Hit()
				r.window.FailSome(b, func(read pendingRead) bool {
					return r.cannotApply(read.Payload.retries) != nil
				}, err)
			}
			continue
		}
		readers := r.window.Finish(b)
		if r.env.Machine().Phase().Follows() {
			readers = r.forwardToSource(readers)
			if len(readers) == 0 {
				continue
			}
		}
		// The newest view is at least as new as the read index. Each reader releases one pin.
		v := r.views.AcquireView()
		for range readers[1:] {
			v.Acquire()
		}
		r.env.AfterTurn(func() {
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
func (r *Reads) CanJoin(*readBatch, *pendingRead) bool { return true }

// Send implements window.Sender. It passes the batch's ReadIndex request to Raft.
func (r *Reads) Send(b *readBatch) bool {
	if !r.canRequestIndex() {
		markReadTooEarly.HitIf(r.env.IsLeader())
		r.postponed = true
		return false
	}
	context := make([]byte, 0, contextBytes)
	context = binary.LittleEndian.AppendUint64(context, uint64(r.env.ID()))
	context = binary.LittleEndian.AppendUint64(context, r.env.Incarnation())
	context = binary.LittleEndian.AppendUint64(context, b.Number())
	r.requestReadIndex(context)
	return true
}

// MayBeLost implements window.Sender. Even a leader depends on messages to confirm a read.
func (r *Reads) MayBeLost() bool { return true }

// TimeoutError implements window.Sender.
func (r *Reads) TimeoutError(port.Instant, *readBatch) error { return rpctypes.ErrGRPCTimeout }

// findBatch returns the unconfirmed batch of this run that a ReadIndex context names, or nil.
func (r *Reads) findBatch(context []byte) *readBatch {
	if len(context) != contextBytes ||
		binary.LittleEndian.Uint64(context) != uint64(r.env.ID()) ||
		binary.LittleEndian.Uint64(context[8:]) != r.env.Incarnation() {
		return nil
	}
	return r.window.Find(binary.LittleEndian.Uint64(context[16:]))
}

// canRequestIndex reports whether there is a leader whose read index can be trusted.
//
// A leader knows the commit index only after it has applied an entry of its own term. Raft waits
// for that, unless the leader is the only voter. Then Raft responds with the commit index that it
// read from disk, which may be older than an acknowledged write.
func (r *Reads) canRequestIndex() bool {
	if !r.env.IsLeader() {
		return r.env.Leader() != 0
	}
	return r.env.AppliedOwnTerm()
}

// forwardToSource hands over the reads that a shadow must confirm with its source cluster. It
// returns the local reads, which need no such confirmation.
func (r *Reads) forwardToSource(all []pendingRead) (local []pendingRead) {
	for _, read := range all {
		if read.Payload.local {
			local = append(local, read)
		} else {
			r.readAtSource(read.Done)
		}
	}
	return local
}
