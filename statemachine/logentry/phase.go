package logentry

import (
	"github.com/detcd/detcd/statemachine/codec"
)

// Phase is the state of a shadow's replication or promotion; see node/shadow/DESIGN.md. The values
// are on disk.
type Phase uint8

// The phases. A promotion passes through them in this order.
const (
	// NoShadow is the phase of a cluster that has never followed another one.
	NoShadow Phase = iota
	// Copying loads the source's snapshot, and catches up. Clients must not read keys yet.
	Copying
	// Shadowing applies the source's events.
	Shadowing
	// Thawing clears the source's alarm, after a promotion was aborted.
	Thawing
	// Freezing raises the source's alarm, replicates the last changes, and copies leases and users.
	Freezing
	// Frozen has all of the source's data, and waits until the source's members are stopped.
	Frozen
	// Silent has found all of those members stopped, and waits for the operator to confirm that
	// they stay stopped.
	Silent
	// Confirmed has the operator's confirmation. The leader probes the source once more.
	Confirmed
	// Promoted accepts writes. The cluster never follows a source again.
	Promoted
)

func (p Phase) String() string {
	return [...]string{"none", "copying", "following", "thawing", "freezing", "frozen", "silent",
		"confirmed", "promoted"}[p]
}

// Follows reports whether only the source accepts writes.
func (p Phase) Follows() bool { return p > NoShadow && p < Promoted }

// Promoting reports whether a promotion is in progress, so that the source may be frozen.
func (p Phase) Promoting() bool { return p >= Freezing && p < Promoted }

// DecodePhase decodes a phase from one byte.
func DecodePhase(d *codec.Decoder) Phase {
	p := Phase(d.Byte())
	if p > Promoted {
		d.Fail()
		return NoShadow
	}
	return p
}
