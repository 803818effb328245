package serve

import (
	"cmp"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/watch"
)

// Config configures a Runtime.
type Config struct {
	Admitter *call.Admitter
	Member   Member
	Host     Host
	// Permits is the number of permits for each kind of long work: see call.Effort.
	Permits int
	// Budget bounds the memory of all calls. Nil means no bound.
	Budget *Budget
	// ElectionTimeout bounds a wait for a linearized view that a call can do without.
	ElectionTimeout time.Duration
	// Watch has the sizes of watch streams. The runtime sets its functions.
	Watch watch.Options
	// ProgressInterval returns the time until a watch stream's next progress notifications.
	ProgressInterval func() time.Duration
	// LargePinned is how long a large revision is protected from compaction while it is sent.
	LargePinned time.Duration
	// RenewalPool, unless nil, keeps finished lease renewals for reuse. Each takes over a kilobyte,
	// and a client with many leases sends hundreds at once.
	RenewalPool Pool
	// WatchHandled and WatchStepped, unless nil, are called after a watch stream's request and
	// step. The simulator's checks use them.
	WatchHandled func(*watch.Stream, *pb.WatchRequest)
	WatchStepped func(_ *watch.Stream, out []watch.Response, more bool)
}

// Runtime is the runtime that executes one member's calls.
type Runtime struct {
	Config
	// Serving is the status that Health reports.
	Serving atomic.Bool
	// Watches has the totals of all watch streams.
	Watches                WatchCounts
	long, hashing, backups semaphore
	// watching is for the long work of watch streams. Among its client's reads, a stream would get
	// one short step for each round of whole lists.
	watching semaphore
	// sending is for large responses, which free memory and so must not wait behind long work.
	// reading bounds the threads that small reads block on the disk.
	sending, reading semaphore
	// redirects has the latest redirected calls, by digest and deadline. The host's lock guards it.
	redirects map[uint32]redirect
}

// readsPerPermit is how many small reads may wait for the disk, for each of Config.Permits.
var readsPerPermit = mark.NewThreshold("serve.readsPerPermit", 1, 128)

// WatchCounts are the metrics of watch streams.
type WatchCounts struct {
	// Behind counts the watchers with unscanned events (watch.Stream.Behind), and Pending the
	// unsent events.
	Streams, Watchers, Behind, Pending atomic.Int64
	// Sent counts an event once for each watcher.
	Sent atomic.Int64
}

// New returns a runtime without calls.
func New(c Config) *Runtime {
	ca := &Runtime{Config: c}
	ca.long.init(c.Host, c.Permits)
	ca.watching.init(c.Host, c.Permits)
	ca.hashing.init(c.Host, c.Permits)
	ca.backups.init(c.Host, c.Permits)
	ca.sending.init(c.Host, c.Permits)
	ca.reading.init(c.Host, readsPerPermit.Get()*c.Permits)
	return ca
}

// semaphoreFor returns the semaphore for work of an effort, or nil if it needs no permit.
func (ca *Runtime) semaphoreFor(e call.Effort) *semaphore {
	switch e {
	case call.Long:
		return &ca.long
	case call.Hashing:
		return &ca.hashing
	case call.Backup:
		return &ca.backups
	}
	return nil
}

// Method is an API method and its handler.
type Method struct {
	// Path is the full gRPC method name.
	Path string
	// JobPool, unless nil, keeps the jobs of finished calls for reuse.
	JobPool  Pool
	allocJob func() job
}

// Pool is a free list, like sync.Pool. Any goroutine may call it.
type Pool interface {
	// Get returns nil if the pool is empty.
	Get() any
	Put(any)
}

func (m *Method) newJob() job {
	if m.JobPool != nil {
		if j, ok := m.JobPool.Get().(job); ok {
			return j
		}
	}
	return m.allocJob()
}

// Open initializes c as a call of m. It may then be woken, but does not run before Begin.
func (ca *Runtime) Open(c *Call, m *Method, caller call.Caller, link Transport) {
	c.runtime, c.link, c.job, c.caller = ca, link, m.newJob(), caller
	c.caller.Context, c.caller.Pace, c.client = c, (*callPace)(c), caller.Client()
	c.jobPool = m.JobPool
	c.waits = c.waitsBuf[:0]
	c.wakeups.Store(1)
}

// Begin runs calls that arrived together until each must wait, and submits their waits to the
// member at once. By then each call has read its request, if that has arrived. The exception is a
// call with buffered responses (call.Caller.Copies) on a shared goroutine, which is always
// offloaded. waits is a scratch buffer, and is returned.
func (ca *Runtime) Begin(calls []*Call, waits []call.Wait) []call.Wait {
	waits = waits[:0]
	for _, c := range calls {
		c.offloaded = c.alwaysOffloaded()
		if c.offloaded {
			ca.Host.Offload(c)
			continue
		}
		waits = c.run(waits)
	}
	if len(waits) > 0 {
		ca.Member.Ask(waits)
	}
	clear(waits)
	return waits
}

// Waiting returns the clients that wait for a permit: for long work, a backup, or to send a large
// response. The longest waiting is first.
func (ca *Runtime) Waiting() []Queue {
	var all []Queue
	for _, s := range []*semaphore{&ca.long, &ca.watching, &ca.backups, &ca.sending} {
		all = s.appendWaiting(all)
	}
	slices.SortStableFunc(all, func(a, b Queue) int { return cmp.Compare(b.Oldest, a.Oldest) })
	return all
}

// PermitsInUse returns how many calls hold or await a permit.
func (ca *Runtime) PermitsInUse() int {
	return ca.long.inUse() + ca.hashing.inUse() + ca.backups.inUse() + ca.sending.inUse() +
		ca.reading.inUse() + ca.watching.inUse()
}
