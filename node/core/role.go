package core

import (
	"github.com/detcd/detcd/node/port"
)

// Role is a member's Raft role.
type Role uint8

// The roles. A pre-candidate counts as a Candidate.
const (
	Follower Role = iota
	Candidate
	Leader
)

// String returns the role's name in lower case.
func (r Role) String() string {
	return [...]string{"follower", "candidate", "leader"}[r]
}

// RaftState is a member's term, with the leader that it knows and its own role in that term.
type RaftState struct {
	Term   uint64
	Leader port.MemberID // 0 if none is known
	Role   Role
}
