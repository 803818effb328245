package serve

import (
	"cmp"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/watch"
)

// Config is what a Carrier is told.
type Config struct {
	Gate   *call.Gate
	Member Member
	Host   Host
	// Places is how many calls may do each kind of long work at a time: see call.Effort.
	Places int
	// Budget bounds the memory of all calls. Nil means no bound.
	Budget *Budget
	// ElectionTimeout bounds a wait for a linearized view that a call can do without.
	ElectionTimeout time.Duration
	// Watch has the sizes and the shared encodings of watch streams. Its functions are set here.
	Watch watch.Options
	// ProgressInterval returns the time to a watch stream's next notifications of progress.
	ProgressInterval func() time.Duration
	// LargePinned is for how long a compaction leaves a large revision alone while it is sent.
	LargePinned time.Duration
	// WatchHandled and WatchStepped see a watch stream after it has taken a request, and after a
	// step. The simulator checks streams by them. Nil: nobody looks.
	WatchHandled func(*watch.Stream, *pb.WatchRequest)
	WatchStepped func(_ *watch.Stream, out []watch.Response, more bool)
}

// Carrier carries the calls of one member.
type Carrier struct {
	Config
	// Serving is what Health reports.
	Serving atomic.Bool
	// Watches counts what all watch streams do.
	Watches                WatchCounts
	long, hashing, backups semaphore
	// sending is for large responses, which free memory and so must not wait behind long work.
	// reading bounds the threads that small reads block on the disk.
	sending, reading semaphore
	// redirects is nil until the first redirect. The host's lock guards it.
	redirects *redirectTable
}

// readsPerPermit is how many small reads may wait for the disk, for each of Config.Places.
const readsPerPermit = 128

// WatchCounts are the numbers of watch streams that metrics show.
type WatchCounts struct {
	// Behind are the watchers that catch up, and Pending the events that have yet to be sent.
	Streams, Watchers, Behind, Pending atomic.Int64
	// Sent counts an event once for each watcher.
	Sent atomic.Int64
}

// New returns a carrier without calls.
func New(c Config) *Carrier {
	k := &Carrier{Config: c}
	k.long.init(c.Host, c.Places)
	k.hashing.init(c.Host, c.Places)
	k.backups.init(c.Host, c.Places)
	k.sending.init(c.Host, c.Places)
	k.reading.init(c.Host, readsPerPermit*c.Places)
	return k
}

// semaphoreFor returns the permits for work of an effort, or nil if it needs none.
func (k *Carrier) semaphoreFor(e call.Effort) *semaphore {
	switch e {
	case call.Long:
		return &k.long
	case call.Hashing:
		return &k.hashing
	case call.Backup:
		return &k.backups
	}
	return nil
}

// Method is a method of the API, as it is carried.
type Method struct {
	// Path is its full name in gRPC.
	Path string
	// Spare keeps what calls that are over have taken, for later ones. Nil: nothing is kept.
	Spare    Pool
	allocJob func() job
}

// Pool keeps things for use again, as a sync.Pool does. Any goroutine may call it.
type Pool interface {
	// Get returns nil where there is none.
	Get() any
	Put(any)
}

func (m *Method) newJob() job {
	if m.Spare != nil {
		if j, ok := m.Spare.Get().(job); ok {
			return j
		}
	}
	return m.allocJob()
}

// Open makes c a call of a method. From now on it may be woken. It does nothing before Begin.
func (k *Carrier) Open(c *Call, m *Method, caller call.Caller, link Link) {
	c.carrier, c.link, c.job, c.caller = k, link, m.newJob(), caller
	c.caller.Patience, c.caller.Pace, c.client = c, c, caller.Client()
	c.jobPool = m.Spare
	c.waits = c.waitsBuf[:0]
	c.wakeups.Store(1)
}

// Begin runs calls that came together until each has to wait, and asks the member for all of them
// at once. Each has taken its request by then, if that had come, unless its answers are made in
// one piece (call.Caller.Copies): such a call only ever runs aside. asks is room, and returned.
func (k *Carrier) Begin(calls []*Call, waits []call.Wait) []call.Wait {
	waits = waits[:0]
	for _, c := range calls {
		if c.offloaded = c.caller.Copies > 0; c.offloaded {
			k.Host.Aside(c)
			continue
		}
		waits = c.run(waits)
	}
	if len(waits) > 0 {
		k.Member.Ask(waits)
	}
	clear(waits)
	return waits
}

// Waiting tells which clients wait for a permit: for long work, a backup, or to send a large
// response. The one that has waited longest is first.
func (k *Carrier) Waiting() []Queue {
	all := k.sending.appendWaiting(k.backups.appendWaiting(k.long.appendWaiting(nil)))
	slices.SortStableFunc(all, func(a, b Queue) int { return cmp.Compare(b.Oldest, a.Oldest) })
	return all
}

// PlacesTaken is how many calls have a place, or wait for one.
func (k *Carrier) PlacesTaken() int {
	return k.long.inUse() + k.hashing.inUse() + k.backups.inUse() + k.sending.inUse() +
		k.reading.inUse()
}
