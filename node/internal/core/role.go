package core

import "github.com/detcd/detcd/node/port"

// Role is what a member is in its cluster.
type Role uint8

// Roles, in raft's terms.
const (
	Follower Role = iota
	Candidate
	Leader
)

func (r Role) String() string {
	return [...]string{"follower", "candidate", "leader"}[r]
}

// Standing is what a member knows of its term.
type Standing struct {
	Term   uint64
	Leader port.MemberID // 0: none known
	Role   Role
}
