package node

import (
	"encoding/binary"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// reads are the linearizable reads under way, by raft's ReadIndex (thesis, section 6.4): a read may be answered from the state
// at an index that was committed when a quorum still followed the leader, after the read began. Reads that wait together are one round. A round
// that is confirmed has landed, and waits for the state machine to reach its index.
type reads struct {
	env     *core
	askRaft func(context []byte) // for the index of a round
	window  *window[local, *statemachine.View, round]
	views   *views
	ports   *requestPorts
	writer  *writer
	crowd   *crowd
	// atSource takes the reads that a shadow can't answer by itself.
	atSource func(done func(*statemachine.View, error))
	// postponed says that a round could not be asked for yet (see mayAsk).
	postponed bool
}

// local is a read's Rank.Local.
type local bool

type round struct{ index uint64 } // once it is confirmed

type readRound = flight[local, *statemachine.View, round]

// newReads returns the linearizable read path of a member.
func newReads(
	c *core, ports *requestPorts, hooks *requestHooks, raft *writableRaft, w *writer, v *views,
	crowd *crowd,
) *reads {
	r := &reads{
		env:      c,
		ports:    ports,
		askRaft:  raft.requestReadIndex,
		views:    v,
		writer:   w,
		crowd:    crowd,
		atSource: hooks.ReadAtSource,
	}
	retry := time.Duration(c.Config().Limits.ReadRetryTicks) * c.Config().TickInterval
	r.window = newWindow(windowOptions{
		underWay:    c.Config().Limits.ReadRounds,
		mixed:       true,
		requests:    c.Config().MaxPendingRequests,
		timeout:     c.Config().RequestTimeout,
		alone:       true,
		retry:       retry,
		retryUnsent: retry,
		begun:       c.Config().Limits.NumberedFrom,
		renumber:    true, // a late answer to an earlier asking never counts for a later one
	}, r, c.later)
	return r
}

func (r *reads) linearize(rank Rank, done func(*statemachine.View, error)) {
	if v, ok := r.views.TryLinearize(); ok {
		r.env.later(func() { done(v, nil) })
		return
	}
	if !rank.Owed && !r.window.admits(rank, 0) {
		r.crowd.refuse(rank)
		r.env.later(func() { done(nil, rpctypes.ErrGRPCRequestTooManyRequests) })
		return
	}
	r.env.RequestTurn()
	r.window.add(r.env.now(), rank, local(rank.Local), 0, done)
}

// ask begins a round for all reads that wait.
func (r *reads) ask() { r.window.fill(r.env.now()) }

// begin asks for all rounds anew: there is another leader.
func (r *reads) begin() {
	if r.env.Leader() != 0 {
		r.window.sendAll(r.env.now())
	}
}

// tick asks again where no answer came, and gives up what took too long.
func (r *reads) tick() { r.window.tick(r.env.now()) }

// stop answers everything that waits.
func (r *reads) stop() { r.window.stopWith(ErrStopped) }

// joins implements carrier: a round is for all that wait.
func (r *reads) joins(*readRound, *waiter[local, *statemachine.View]) bool { return true }

var markReadTooEarly = mark.New("a new leader is asked to read before an entry of its term is applied")

// send implements carrier: it asks raft.
func (r *reads) send(f *readRound) bool {
	if !r.mayAsk() {
		markReadTooEarly.HitIf(r.env.leads())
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
func (r *reads) find(context []byte) *readRound {
	if len(context) != contextBytes || binary.LittleEndian.Uint64(context) != uint64(r.env.ID()) ||
		binary.LittleEndian.Uint64(context[8:]) != r.env.Incarnation() {
		return nil
	}
	return r.window.find(binary.LittleEndian.Uint64(context[16:]))
}

// mayBeLost implements carrier: also a leader asks the others.
func (r *reads) mayBeLost() bool { return true }

// tooLate implements carrier.
func (r *reads) tooLate(port.Instant, *readRound) error { return rpctypes.ErrGRPCTimeout }

// mayAsk says whether the answer to a question asked now can be trusted, and whether there is someone to ask. A leader has to apply an
// entry of its own term first: before that it does not know how far the log was committed. Raft sees to that, except where the
// leader is the only voter: then it answers with whatever commit index was on the disk, which may be older than what was acknowledged.
func (r *reads) mayAsk() bool {
	if !r.env.leads() {
		return r.env.Leader() != 0
	}
	return r.env.appliedOwnTerm()
}

// askPostponed asks for the rounds that could not be asked for before.
func (r *reads) askPostponed() {
	if r.postponed && r.mayAsk() {
		r.postponed = false
		r.window.sendUnsent(r.env.now())
	}
}

var markRoundLate = mark.New("a read round is confirmed that was given up, or asked anew")

// confirm takes raft's answers: these rounds may be served once their index is applied.
func (r *reads) confirm(states []raft.ReadState) {
	for _, s := range states {
		if f := r.find(s.RequestCtx); f != nil {
			f.load.index = s.Index
			r.window.land(f)
		} else {
			markRoundLate.Hit()
		}
	}
}

var (
	markRoundWaits   = mark.New("a read round is confirmed, and its index is not applied yet")
	markRoundStalled = mark.Rare("a read is given up at once, as the disk of the log stalls")
)

// serve answers the confirmed rounds that the published state has reached.
func (r *reads) serve() {
	applied, _ := r.env.Machine().Applied()
	for f := range r.window.landed {
		if f.load.index > applied {
			markRoundWaits.Hit()
			if r.writer.Stalled() {
				// Nothing is applied before it is on this disk. Another member can answer the client.
				markRoundStalled.Hit()
				r.window.giveUp(f, rpctypes.ErrGRPCTimeout)
			}
			continue
		}
		readers := r.window.take(f)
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
		r.env.later(func() {
			for i := range readers {
				readers[i].done(v, nil)
			}
		})
	}
}

// passOn has the source asked for the reads of a shadow, and returns those that need not wait for
// it.
func (r *reads) passOn(all []waiter[local, *statemachine.View]) (own []waiter[local,
	*statemachine.View]) {
	for _, one := range all {
		if one.ask {
			own = append(own, one)
		} else {
			r.atSource(one.done)
		}
	}
	return own
}

// Pending counts the unanswered reads.
func (r *reads) Pending() int { return r.window.Len() }

// Retries counts the ReadIndex requests that the leader did not answer in time.
func (r *reads) Retries() uint64 { return r.window.Retries() }

// Failures counts the reads that were given up.
func (r *reads) Failures() uint64 { return r.window.Failures() }

// CanFlush reports whether Flush would send a ReadIndex request.
func (r *reads) CanFlush() bool { return r.window.mayFill() }
