package identity

import (
	"github.com/detcd/detcd/statemachine/logentry"
)

// Verdict is an initialized member's admission decision on an uninitialized disk that wants to run
// a member id. Committed state only moves from Unknown towards Taken, so a lagging member's
// verdict is never wrong, only early.
type Verdict uint8

// Verdicts. The values are on the wire.
const (
	// Unknown means that the state has no such member.
	Unknown Verdict = iota
	// Vacant means that the member has no disk yet. The leader admits the first candidate.
	Vacant
	// Admitted means that the member was given to this disk.
	Admitted
	// Taken means that the member has run on another disk, or on this one before it was emptied.
	Taken
	// Unrecorded means that the member was added before data format 13, and is not known to have
	// started. The rules of that format apply.
	Unrecorded
)

func (v Verdict) String() string {
	names := [...]string{"unknown", "vacant", "admitted", "taken", "unrecorded"}
	if int(v) >= len(names) {
		return "invalid"
	}
	return names[v]
}

// DecideAdmission decides on a disk's admission. member is the zero value if the state has no such
// member. started reports that the state has a request of that member.
func DecideAdmission(member logentry.MemberInfo, started bool, disk DiskID) Verdict {
	switch {
	case member.ID == 0:
		return Unknown
	case member.Vacant:
		return Vacant
	case started:
		return Taken
	case member.Disk == 0:
		return Unrecorded
	case DiskID(member.Disk) == disk:
		return Admitted
	}
	return Taken
}
