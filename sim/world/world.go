// Package world simulates the environment of members: one clock and one event queue, and for each
// host a network, disks, lanes and a local clock that implement the interfaces of node/port.
//
// It implements faults, such as partitions, crashes and power losses. Package sim decides when they
// happen. It knows nothing of a member's logic.
//
// An event calls into at most one host, and the end of that host's turn follows. Every event enters
// the fingerprint before it runs, so two runs of one seed can be compared. Traces show the first
// event in which they differ.
//
// Concurrency: none. Everything runs on the caller's goroutine.
package world

import (
	"reflect"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/sim/world/prng"
)

// Kind is the type of an event, or of a note between events.
type Kind uint8

// The kinds of events and notes.
const (
	Timer      Kind = iota + 1 // a host's timer fires
	Message                    // a message arrives at a host
	LaneWork                   // a lane's work runs
	LaneDone                   // a lane job completes after a delay
	Request                    // a client's request arrives at a host
	Answer                     // a response arrives at a client
	Client                     // a client acts or times out
	Fault                      // a fault starts or heals
	DiskWrite                  // note: bytes go to a disk's cache
	DiskSync                   // note: a file is made durable
	DiskNames                  // note: a directory changes
	Sent                       // note: a message is sent
	Boot                       // note: a host starts
	Crash                      // note: a host stops
	Applied                    // note: a member has applied an entry
	Judged                     // note: any other value that must be deterministic
	TurnEnd                    // a turn that several events share ends
	Handshake                  // a member receives the result of a handshake
	Refusal                    // a host notices that a peer's process has exited
	Connecting                 // a connection between hosts changes state
)

var kindNames = [...]string{"?", "timer", "message", "lane-work", "lane-done", "request", "answer", "client", "fault",
	"disk-write", "disk-sync", "disk-names", "sent", "boot", "crash", "applied", "judged", "turn-end", "greeting", "refusal", "connecting"}

func (k Kind) String() string { return kindNames[k] }

// World is the simulated world.
type World struct {
	now    int64 // nanoseconds since the start
	events queue
	count  atomic.Uint64 // a watchdog reads it

	fingerprint  fingerprint
	tracer       *Tracer
	diskListener func(*Host, string) // see Listen; may be nil

	seed  uint64
	net   *Net
	hosts []*Host
	// acting is the host that last started or handled an event.
	acting      *Host
	steadyDisks bool
	punctual    bool
	salt        uint64 // see KeyByLocation
	cause       uint32 // see Cause
	stopAt      uint64 // see StopAt; 0 for none

	// Counts holds statistics for reports. Only BytesWritten affects the run, as lanes derive
	// latency from it.
	Counts Counts
}

// Counts holds statistics of the network, disks and hosts.
type Counts struct {
	Messages, Lost, Repeated, Blocked uint64
	Crashes, PowerLosses, Pauses      uint64
	CrashedInDiskWork                 uint64 // crashes that interrupted a disk operation
	TornWrites                        uint64 // writes that a crash kept in part
	LostWrites                        uint64 // writes that a crash lost entirely
	UndoneNames                       uint64 // directory changes that a crash undid
	DiskFull, FailedSyncs             uint64
	Syncs, BytesWritten               uint64
	BytesSent                         uint64 // of messages, including lost ones
	Outdated                          uint64 // messages dropped for incompatible format versions
	JoinedTurns                       uint64 // events that joined an open turn
	DefectsMet                        uint64 // reads of a running member that hit a defect
	Garbled, Strays                   uint64 // corrupted messages; late or misrouted duplicates
	Misdirected                       uint64 // writes that succeeded, but missed their offset
}

// New returns an empty world at time zero. A tracer may be nil.
func New(seed uint64, tracer *Tracer) *World {
	w := &World{seed: seed, tracer: tracer}
	w.net = newNet(w)
	return w
}

// Stream returns the random stream of the given name under the world's seed.
func (w *World) Stream(name string) *prng.Source { return prng.New(w.seed, name) }

// Now returns the true time since the start. Hosts cannot see it.
func (w *World) Now() time.Duration { return time.Duration(w.now) }

// Count returns the number of events so far.
func (w *World) Count() uint64 { return w.count.Load() }

// Fingerprint returns the hash of all events and notes so far.
func (w *World) Fingerprint() uint64 { return w.fingerprint.sum }

// Net returns the network between the hosts.
func (w *World) Net() *Net { return w.net }

// Acting returns the host that last started or handled an event, or nil before the first start. A
// shared random source uses it to identify its caller.
func (w *World) Acting() *Host { return w.acting }

// Hosts returns all hosts in the order they were added. The caller must not change the slice.
func (w *World) Hosts() []*Host { return w.hosts }

// After calls fn after d, as an event of no host.
func (w *World) After(d time.Duration, kind Kind, fn func()) {
	w.schedule(w.now+int64(d), event{kind: kind, fn: fn})
}

// At is like After, for an absolute time. A past time means now.
func (w *World) At(t time.Duration, kind Kind, fn func()) { w.After(max(0, t-w.Now()), kind, fn) }

func (w *World) schedule(at int64, e event) {
	if e.cause == 0 && e.kind != Timer {
		e.cause = w.cause
	}
	w.events.push(max(at, w.now), e)
}

// Note adds a fact that is not an event to the fingerprint and the trace. host is 0 if it concerns
// no host.
func (w *World) Note(kind Kind, host uint64, a, b uint64) {
	w.fingerprint.mix(uint64(kind)<<56 ^ host)
	w.fingerprint.mix(a)
	w.fingerprint.mix(b)
	if w.tracer != nil {
		w.tracer.record(w.Count(), w.now, kind, host, a, b, w.fingerprint.sum)
	}
}

// StopAt makes a debugger with a breakpoint at stepBegins stop before the given event.
func (w *World) StopAt(event uint64) { w.stopAt = event }

// stepBegins is where debuggers stop (detcd-sim debug).
//
//go:noinline
func stepBegins() {}

// Next returns the time of the next event, and false if there is none.
func (w *World) Next() (time.Duration, bool) {
	at, ok := w.events.next()
	return time.Duration(at), ok
}

// Step runs the next event. If none is due by until, it advances the clock to that time and returns
// false.
func (w *World) Step(until time.Duration) bool {
	at, ok := w.events.next()
	if !ok || at > int64(until) {
		w.now = max(w.now, int64(until))
		return false
	}
	e := w.events.pop()
	w.now = at
	w.cause = e.cause
	count := w.count.Add(1)
	var id, sum uint64
	if e.host != nil {
		id = e.host.id
	}
	if e.payload != nil {
		if sum = xxhash.Sum64(e.payload); sum != e.sum {
			panic("world: a message was modified after it was sent")
		}
	}
	w.fingerprint.mix(uint64(at))
	w.Note(e.kind, id, e.from, sum)
	if count == w.stopAt {
		stepBegins()
	}
	if e.host == nil {
		e.fn()
	} else {
		w.acting = e.host
		e.host.handleEvent(&e)
	}
	return true
}

// Add adds another world's counts.
func (c *Counts) Add(o Counts) {
	to, from := reflect.ValueOf(c).Elem(), reflect.ValueOf(o)
	for i := range to.NumField() {
		to.Field(i).SetUint(to.Field(i).Uint() + from.Field(i).Uint())
	}
}
