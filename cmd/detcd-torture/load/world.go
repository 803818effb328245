// Package load has the clients of a torture run, and judges what they see.
//
// Each kind of client has its own keys, so that it can be judged without knowing of the others:
//
//	reg/      registers: any call may fail, and porcupine searches for an order
//	journal/  each write is repeated until it is known to have happened once; so the model knows
//	          every revision, and judges each read and each watch
//	kube/     as kube-apiserver: an informer's cache must equal a list
//	lease/    a key lives as long as its lease was promised
//	lock/     only the holder of a lock, or the leader of an election, writes a counter
//	bulk/, steady/, burst/  much data; each value shows whether it is whole, and of its key
//
// Concurrency: one goroutine begins and ends phases. Each client has a goroutine of its own.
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

	"github.com/detcd/detcd/cmd/detcd-torture/way"
)

// World is a cluster as its clients know it.
type World struct {
	Addresses []string
	TLS       *tls.Config
	// Root may do everything, App may read and write all keys. Nil: there are no users.
	Root, App *way.Login
	// Detcd says that the members have detcd's own calls. Stock etcd is forgiven two known slips.
	Detcd bool
	// Ways are those by which clients come. Stale says that some reads are serializable.
	Ways  []way.Kind
	Stale bool
	// BulkKeys is how many keys bulk/ has, each with BulkValueBytes on average.
	BulkKeys int
	// SteadyBytes is how much the steady updates write in a second.
	SteadyBytes int
	// Fail is told of a broken promise.
	Fail  func(error)
	Tally *Tally

	start         time.Time
	lastTimestamp atomic.Uint64
	phases        int
	// compactions are the revisions that were asked for, ascending. Only a phase's compactor, and
	// Compact between phases, add to it.
	compactions []int64
}

// timestamp is the time since the first phase in nanoseconds, or a little more: no two are equal.
func (w *World) timestamp() uint64 {
	for {
		last := w.lastTimestamp.Load()
		next := max(last+1, uint64(time.Since(w.start)))
		if w.lastTimestamp.CompareAndSwap(last, next) {
			return next
		}
	}
}

// Dial connects root to a member.
func (w *World) Dial(address string) (*way.Conn, error) {
	return way.Dial(way.Plain, way.Target{Address: address, TLS: w.TLS, Login: w.Root})
}

// Compact is the only way to compact, so that each watch that is ended by it can be judged.
func (w *World) Compact(ctx context.Context, conn *way.Conn, r *pb.CompactionRequest) error {
	if n := len(w.compactions); n > 0 && r.Revision < w.compactions[n-1] {
		return nil
	}
	w.compactions = append(w.compactions, r.Revision)
	_, err := pb.NewKVClient(conn).Compact(ctx, r)
	return err
}

// Plan says what clients do in a phase. Registers and the journal are always among them.
type Plan struct {
	// Calm says that there are no faults. Clients wait long, and no answer is larger than a client
	// would want it to be.
	Calm    bool
	Manners Manners
	// Haste multiplies the steady updates; 0: it does not.
	Haste int
	// The kinds of clients.
	Bulk, Steady, Bursts, Kube, Leases, Locks, Admin, Compactor bool
}

// Phase is a time in which clients are at work.
type Phase struct {
	*World
	Plan
	// Errors are the kinds of errors that clients were told. It is complete after Stop.
	Errors Errors
	// Updated is how many bytes the steady updates have written.
	Updated atomic.Int64

	number    int
	seeds     *rand.Rand
	ctx       context.Context
	stopCtx   context.Context // ends when no further step is to begin
	stop      context.CancelFunc
	clients   sync.WaitGroup
	served    sync.Map // see AwaitServed
	registers *registers
	journal   *journal
	watchers  *watchers
}

// Begin starts clients. The end of ctx ends them at once; Finish does it in order.
func (w *World) Begin(ctx context.Context, plan Plan, seed uint64) *Phase {
	if w.phases++; w.phases == 1 {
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

// prefix is for keys that are of this phase alone.
func (p *Phase) prefix(kind string) string { return fmt.Sprintf("%s/%d/", kind, p.number) }

// Stop has each client end its step, and waits for that. Watchers go on until Judge.
func (p *Phase) Stop() {
	p.stop()
	p.clients.Wait()
}

// Judged says how much of a phase was checked.
type Judged struct {
	// Porcupine has found an order for so many requests, and given up on so many.
	Ordered, Undecided int
	// The model has given the same for so many answers and events.
	Answers, Events int
}

// Add adds what was checked of another phase.
func (j *Judged) Add(o Judged) {
	j.Ordered, j.Undecided = j.Ordered+o.Ordered, j.Undecided+o.Undecided
	j.Answers, j.Events = j.Answers+o.Answers, j.Events+o.Events
}

// Judge holds all that clients have seen to the promises. It comes after Stop, when the cluster
// takes writes again. It removes the phase's keys.
func (p *Phase) Judge() (checked Judged, err error) {
	defer p.watchers.close()
	if checked.Ordered, checked.Undecided, err = p.registers.check(); err != nil {
		return checked, err
	}
	if checked.Undecided > checked.Ordered {
		return checked, fmt.Errorf("porcupine has given up on %d requests, and ordered only %d: "+
			"too many were never answered", checked.Undecided, checked.Ordered)
	}
	if err := p.journal.finishWrites(); err != nil {
		return checked, err
	}
	log, err := p.journal.check(p.registers.history.ops)
	if checked.Answers = len(p.journal.history.ops); err != nil {
		return checked, err
	}
	if checked.Events, err = p.watchers.check(log); err != nil {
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
