// Package film is what can be seen of a simulated run, as data. A sim.Stage writes it, and the
// playground's page draws it (cmd/detcd-playground/page/src/film.ts has the same types).
//
// A film is a list of events that only grows. What there is to see at a moment follows from the
// events up to there, so going back in time needs no simulator.
//
// Concurrency: plain values.
package film

import "time"

// Time is simulated time in microseconds, which JavaScript's numbers hold exactly.
type Time int64

// TimeOf rounds up: an event is never shown before it has happened.
func TimeOf(d time.Duration) Time { return Time((d + time.Microsecond - 1) / time.Microsecond) }

// Duration is the time since the run began.
func (t Time) Duration() time.Duration { return time.Duration(t) * time.Microsecond }

// ID is an event's place in its film, from 1; 0: none.
type ID uint32

// Kind says what an event is, and which of its fields count.
type Kind string

// The kinds of events.
const (
	State   Kind = "state"   // the member Who is as Member says
	Role    Kind = "role"    // Who has the role Class
	Message Kind = "message" // from Who to To, of a Class; it arrives at Until, or is Lost
	Disk    Kind = "disk"    // Who begins ("write") or has finished ("synced") a write of its log
	Apply   Kind = "apply"   // Who applies an entry
	Fault   Kind = "fault"   // something is broken ("break") or mended ("mend") by hand
	Notice  Kind = "notice"  // Who starts, stops by itself, or finds damage
	Call    Kind = "call"    // the client Who asks the member To; it arrives at Until
	Answer  Kind = "answer"  // the member Who answers the client To; it arrives at Until
	Return  Kind = "return"  // the call Of is over: "ok", "refused" or "unknown"
	Watch   Kind = "watch"   // the client Who begins a watch at To, or ends the watch Of
	Told    Kind = "told"    // the watch Of has told the client Who of changes
	Leases  Kind = "leases"  // these are all leases now
	Output  Kind = "output"  // Text is printed on the terminal Who: "input", "out" or "error"
	Prompt  Kind = "prompt"  // the terminal Who shows the prompt Text; none: a command runs
	Say     Kind = "say"     // a sentence of a scene: a "stop", a "remark", or its "end"
)

// Event is something that happened.
type Event struct {
	At Time `json:"at"`
	// Step is the simulator's event in which it did: a debugger can stop there.
	Step  uint64 `json:"step"`
	Kind  Kind   `json:"kind"`
	Class string `json:"class,omitempty"`
	Who   string `json:"who,omitempty"`
	To    string `json:"to,omitempty"`
	Text  string `json:"text,omitempty"`
	Until Time   `json:"until,omitempty"`
	Lost  bool   `json:"lost,omitempty"`
	Of    ID     `json:"of,omitempty"`
	// Cause is what led to it; 0: a timer, or a person.
	Cause ID `json:"cause,omitempty"`
	// Code names the member's functions that were running, the innermost first, between spaces.
	Code string `json:"code,omitempty"`

	Member *Member `json:"member,omitempty"`
	Leases []Lease `json:"leases,omitempty"`
}

// Member is a member and its machine. One that is down shows what it had last.
type Member struct {
	// Process is "up", "paused", "down" or "removed".
	Process string `json:"process"`
	Role    string `json:"role"`
	Term    uint64 `json:"term"`
	// Last, Durable, Commit and Applied are indexes of the log.
	Last    uint64 `json:"last"`
	Durable uint64 `json:"durable"`
	Commit  uint64 `json:"commit"`
	Applied uint64 `json:"applied"`
	// Snapshot is the index of the newest snapshot on its disk; 0: it has none.
	Snapshot uint64 `json:"snapshot,omitempty"`
	// Terms are those of the entries that end with Last; 0: there is no such entry.
	Terms [8]uint64 `json:"terms"`
	// Unsynced are the bytes of entries that wait for the disk, and Waiting the requests that wait.
	Unsynced int `json:"unsynced,omitempty"`
	Waiting  int `json:"waiting,omitempty"`
	// At the time t its clock shows t + Ahead + t*Drift/1,000,000.
	Ahead Time  `json:"ahead,omitempty"`
	Drift int64 `json:"drift,omitempty"`
	// Disk has what is wrong with the disk, between spaces: slow, full, damaged, wiped.
	Disk string `json:"disk,omitempty"`
	// Cut has the members that its messages do not reach, between spaces.
	Cut string `json:"cut,omitempty"`
}

// Lease is a lease, as the member that is furthest knows it.
type Lease struct {
	ID    string `json:"id"`
	Owner string `json:"owner"`
	TTL   int64  `json:"ttl"`
	// Ends is when the leader will end it; 0: no leader counts its time.
	Ends Time     `json:"ends,omitempty"`
	Keys []string `json:"keys,omitempty"`
	// Lock is the lock or election that it has a key in. Of several leases, the least Place holds
	// it.
	Lock  string `json:"lock,omitempty"`
	Place int64  `json:"place,omitempty"`
}

// Verdict is what the checks make of a run.
type Verdict struct {
	// Checked is the time up to which all answers were held to the log.
	Checked Time `json:"checked"`
	// Broken is the first promise that was broken; nil: all were kept.
	Broken *Broken `json:"broken,omitempty"`
}

// Broken is a promise that was not kept.
type Broken struct {
	At      Time   `json:"at"`
	Promise string `json:"promise"`
	Story   string `json:"story"`
	// Excuse says what was done by hand that no cluster can bear; empty: it is a bug.
	Excuse string `json:"excuse,omitempty"`
	// Diverged names the member whose state hash differed from an earlier one at the same index.
	Diverged string `json:"diverged,omitempty"`
}

// Reel is a part of a film: the events after those of the reel before it.
type Reel struct {
	Until       Time    `json:"until"`
	Fingerprint string  `json:"fingerprint"`
	Verdict     Verdict `json:"verdict"`
	// Over says why the run can't go on; empty: it can.
	Over   string  `json:"over,omitempty"`
	Events []Event `json:"events"`
}
