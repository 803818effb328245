// Package load runs the clients of a torture run, and checks their responses.
//
// Each kind of client has its own keys, so that it can be checked independently:
//
//	reg/      registers: any call may fail, and Porcupine searches for a linearization
//	journal/  each write is retried until it is confirmed, and applied once; so the model knows
//	          every revision, and checks each read and each watch
//	kube/     as kube-apiserver: an informer's cache must equal a list
//	lease/    a key lives at least as long as its lease's TTL
//	lock/     only the holder of a lock, or the leader of an election, writes a counter
//	bulk/, steady/, burst/  large data; each value has a checksum of itself and its key
//
// Concurrency: one goroutine begins and ends phases. Each client has its own goroutine.
package load

import (
	"context"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
)

// World is the clients' configuration and shared state for one cluster.
type World struct {
	Addresses []string
	TLS       *tls.Config
	// Root has all permissions, and App may read and write all keys. Both are nil without
	// authentication.
	Root, App *protocol.Login
	// Detcd is set if the members run detcd, and so support its own calls. Otherwise a known
	// prev_kv bug of etcd is tolerated.
	Detcd bool
	// Protocols are the client protocols. Stale makes some reads serializable.
	Protocols []protocol.Kind
	Stale     bool
	// BulkKeys is how many keys bulk/ has, each with BulkValueBytes on average.
	BulkKeys int
	// SteadyBytes is the write rate of the steady updates, per second.
	SteadyBytes int
	// Fail is called when an invariant is violated.
	Fail  func(error)
	Tally *Tally

	start         time.Time
	lastTimestamp atomic.Uint64
	phases        int
	// compactions are the requested revisions, ascending. Only a phase's compactor, and Compact
	// between phases, add to it.
	compactions []int64
}

// timestamp returns the nanoseconds since the first phase, increased if needed to be unique.
func (w *World) timestamp() uint64 {
	for {
		last := w.lastTimestamp.Load()
		next := max(last+1, uint64(time.Since(w.start)))
		if w.lastTimestamp.CompareAndSwap(last, next) {
			return next
		}
	}
}

// Dial connects to a member as root.
func (w *World) Dial(address string) (*protocol.Conn, error) {
	return protocol.Dial(protocol.Plain,
		protocol.Target{Address: address, TLS: w.TLS, Login: w.Root})
}

// Compact records and sends a compaction. All compactions must use it, so that canceled watches can
// be checked.
func (w *World) Compact(ctx context.Context, conn *protocol.Conn, r *pb.CompactionRequest) error {
	if n := len(w.compactions); n > 0 && r.Revision < w.compactions[n-1] {
		return nil
	}
	w.compactions = append(w.compactions, r.Revision)
	_, err := pb.NewKVClient(conn).Compact(ctx, r)
	return err
}

// Plan selects the clients of a phase. Registers and the journal always run.
type Plan struct {
	// FaultFree is set if there are no faults. Clients then use long timeouts, and avoid unusually
	// large responses.
	FaultFree   bool
	Misbehavior Misbehavior
	// RateFactor multiplies the rate of the steady updates; 0 means 1.
	RateFactor int
	// The kinds of clients.
	Bulk, Steady, Bursts, Kube, Leases, Locks, Admin, Compactor bool
}

// Phase is one period of client load.
type Phase struct {
	*World
	Plan
	// Errors counts the errors that clients received. It is complete after Stop.
	Errors Errors
	// Updated is how many bytes the steady updates have written.
	Updated atomic.Int64

	number    int
	seeds     *rand.Rand
	ctx       context.Context
	stopCtx   context.Context // done when no further step may start
	stop      context.CancelFunc
	clients   sync.WaitGroup
	served    sync.Map // see AwaitServed
	registers *registers
	journal   *journal
	watchers  *watchers
}

// Begin starts a phase. Canceling ctx aborts its clients; Stop ends them gracefully.
func (w *World) Begin(ctx context.Context, plan Plan, seed uint64) *Phase {
	w.phases++
	if w.phases == 1 {
		w.start = time.Now()
	}
	p := &Phase{
		World:  w,
		Plan:   plan,
		number: w.phases,
		seeds:  rand.New(rand.NewPCG(seed, 0)),
		ctx:    ctx,
	}
	p.stopCtx, p.stop = context.WithCancel(ctx)
	p.registers = startRegisters(p)
	p.journal = startJournal(p)
	p.watchers = startWatchers(p)
	for _, kind := range []struct {
		wanted bool
		start  func(*Phase)
	}{
		{plan.Bulk, startBulk}, {plan.Steady, startSteady}, {plan.Bursts, startBursts},
		{plan.Kube, startKube}, {plan.Leases, startLeases}, {plan.Locks, startLocks},
		{plan.Admin, startAdmin}, {plan.Compactor, startCompactor},
	} {
		if kind.wanted {
			kind.start(p)
		}
	}
	return p
}

// prefix returns a key prefix that is unique to this phase.
func (p *Phase) prefix(kind string) string { return fmt.Sprintf("%s/%d/", kind, p.number) }

// Stop waits for each client to finish its step. Watchers continue until Check.
func (p *Phase) Stop() {
	p.stop()
	p.clients.Wait()
}

// CheckCounts counts the checked operations of a phase.
type CheckCounts struct {
	// Ordered counts the requests that Porcupine linearized, and Undecided those it gave up on.
	Ordered, Undecided int
	// Answers and Events count the responses and events that match the model.
	Answers, Events int
}

// Add adds the counts of another phase.
func (j *CheckCounts) Add(o CheckCounts) {
	j.Ordered = j.Ordered + o.Ordered
	j.Undecided = j.Undecided + o.Undecided
	j.Answers = j.Answers + o.Answers
	j.Events = j.Events + o.Events
}

// Check checks the phase's operation history and watches, and removes its keys. Call it after Stop,
// once the cluster accepts writes.
func (p *Phase) Check() (checked CheckCounts, err error) {
	defer p.watchers.close()
	checked.Ordered, checked.Undecided, err = p.registers.check()
	if err != nil {
		return checked, err
	}
	if err := p.journal.finishWrites(); err != nil {
		return checked, err
	}
	log, err := p.journal.check()
	checked.Answers = len(p.journal.history.ops)
	if err != nil {
		return checked, err
	}
	checked.Events, err = p.watchers.check(log)
	if err != nil {
		return checked, err
	}
	c := p.newClient(p.App)
	defer c.disconnect()
	return checked, c.retry("remove the keys of a phase", func(ctx context.Context) error {
		_, err := c.kv().Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{
			op(deleteAll(p.prefix("reg"))), op(deleteAll(p.prefix("journal")))}})
		return err
	})
}
