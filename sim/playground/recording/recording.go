// Package recording defines the recording of a simulated run. A playground.Session writes it, and
// the playground draws it (cmd/detcd-playground/page/src/film.ts has the same types).
//
// A recording is an append-only list of events. The state at any time follows from the earlier
// events, so rewinding needs no simulator.
//
// Concurrency: plain values.
package recording

import "time"

// Time is simulated time in microseconds, which JavaScript's numbers hold exactly.
type Time int64

// TimeOf converts d, rounding up so that an event is never shown early.
func TimeOf(d time.Duration) Time { return Time((d + time.Microsecond - 1) / time.Microsecond) }

// Duration is the time since the run began.
func (t Time) Duration() time.Duration { return time.Duration(t) * time.Microsecond }

// ID is an event's position in its recording, from 1. Zero means none.
type ID uint32

// Kind is an event's type. It determines which fields are set.
type Kind string

// The kinds of events.
const (
	State      Kind = "state"   // Who's state is now Member
	Role       Kind = "role"    // Who has the role Class
	Message    Kind = "message" // from Who to To, of a Class; it arrives at Until, or is Lost
	Disk       Kind = "disk"    // Who starts ("write") or finishes ("synced") a WAL write
	Apply      Kind = "apply"   // Who applies an entry
	Fault      Kind = "fault"   // the user injects a fault ("break") or heals it ("mend")
	Notice     Kind = "notice"  // Who starts, exits or detects damage
	Call       Kind = "call"    // client Who calls member To; the request arrives at Until
	Answer     Kind = "answer"  // member Who responds to client To; it arrives at Until
	Return     Kind = "return"  // call Of completes: "ok", "refused" or "unknown"
	Watch      Kind = "watch"   // client Who opens a watch at To, or closes watch Of
	WatchEvent Kind = "told"    // watch Of delivers events to client Who
	Leases     Kind = "leases"  // the current leases
	Output     Kind = "output"  // terminal Who prints Text: "input", "out", "table" or "error"
	Prompt     Kind = "prompt"  // terminal Who, with the endpoints To, shows the prompt Text or none
	Say        Kind = "say"     // a scene's caption: "stop", "remark" or "end"
)

// Event is one element of a recording. Who names the acting member, client or terminal. Kind's
// constants describe the other fields.
type Event struct {
	At Time `json:"at"`
	// Step is the simulator's event number, at which a debugger can stop.
	Step  uint64 `json:"step"`
	Kind  Kind   `json:"kind"`
	Class string `json:"class,omitempty"`
	Who   string `json:"who,omitempty"`
	To    string `json:"to,omitempty"`
	Text  string `json:"text,omitempty"`
	Until Time   `json:"until,omitempty"`
	Lost  bool   `json:"lost,omitempty"`
	Of    ID     `json:"of,omitempty"`
	// Cause is the event that led to this one, or 0 for a timer or user action.
	Cause ID `json:"cause,omitempty"`
	// Code lists the member's running functions, innermost first, separated by spaces.
	Code string `json:"code,omitempty"`

	Member *Member `json:"member,omitempty"`
	Leases []Lease `json:"leases,omitempty"`
}

// Member is the state of a member and its host. A stopped member keeps its last values.
type Member struct {
	// Process is "up", "paused", "down" or "removed".
	Process string `json:"process"`
	Role    string `json:"role"`
	Term    uint64 `json:"term"`
	// Last, Durable, Commit and Applied are Raft log indexes.
	Last    uint64 `json:"last"`
	Durable uint64 `json:"durable"`
	Commit  uint64 `json:"commit"`
	Applied uint64 `json:"applied"`
	// Snapshot is the index of the newest snapshot on disk, or 0.
	Snapshot uint64 `json:"snapshot,omitempty"`
	// Terms are the terms of the entries up to Last, or 0 for no entry.
	Terms [8]uint64 `json:"terms"`
	// Unsynced counts entry bytes that await fsync, and Waiting pending requests.
	Unsynced int `json:"unsynced,omitempty"`
	Waiting  int `json:"waiting,omitempty"`
	// At time t the member's clock shows t + Ahead + t*Drift/1,000,000.
	Ahead Time  `json:"ahead,omitempty"`
	Drift int64 `json:"drift,omitempty"`
	// Disk lists the disk's faults, separated by spaces: slow, full, damaged, wiped.
	Disk string `json:"disk,omitempty"`
	// Cut lists the members that its messages cannot reach, separated by spaces.
	Cut string `json:"cut,omitempty"`
}

// Lease is a lease on the member with the highest applied index.
type Lease struct {
	ID    string `json:"id"`
	Owner string `json:"owner"`
	TTL   int64  `json:"ttl"`
	// Ends is the leader's deadline for it, or 0 if there is none.
	Ends Time     `json:"ends,omitempty"`
	Keys []string `json:"keys,omitempty"`
	// Lock is the lock or election in which it has a key. The lease with the lowest Place (create
	// revision) holds it.
	Lock  string `json:"lock,omitempty"`
	Place int64  `json:"place,omitempty"`
}

// Verdict is the result of a run's checks.
type Verdict struct {
	// Checked is the time up to which all responses were checked against the log.
	Checked Time `json:"checked"`
	// Violation is the first invariant violation, or nil.
	Violation *Violation `json:"broken,omitempty"`
}

// Violation is an invariant violation. Invariant names the invariant, and Message describes the
// violation.
type Violation struct {
	At        Time   `json:"at"`
	Invariant string `json:"promise"`
	Message   string `json:"story"`
	// Exemption names the injected faults that no cluster survives. If empty, the violation is a
	// bug.
	Exemption string `json:"excuse,omitempty"`
	// Diverged names the member whose state hash differed from an earlier one at the same index.
	Diverged string `json:"diverged,omitempty"`
}

// Chunk is a chunk of a recording: the events after the previous chunk.
type Chunk struct {
	Until       Time    `json:"until"`
	Fingerprint string  `json:"fingerprint"`
	Verdict     Verdict `json:"verdict"`
	// Over is the reason why the run cannot continue, or "".
	Over   string  `json:"over,omitempty"`
	Events []Event `json:"events"`
}
