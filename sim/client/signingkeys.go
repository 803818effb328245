package client

import (
	"slices"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// validStarts is the number of a member's processes whose tokens the manual promises to accept.
const validStarts = 8

// signer describes the key that has signed a simple token.
type signer struct {
	replica *cluster.Replica
	start   int // the replica's Starts
	// shared is the secret of the formats before format.SigningKeys. unpublished is a process's key
	// that its own state lacked.
	shared, unpublished bool
}

// recordingTokens records the signer of each token that a process issues.
type recordingTokens struct {
	call.Tokens
	clients *Clients
	process *cluster.Process
	start   int
}

// Issue implements call.Tokens.
func (t recordingTokens) Issue(v *statemachine.View, user string) (string, error) {
	public := t.process.SigningKey.Public()
	_, published := v.SigningKey(public[:])
	s := signer{replica: t.process.Replica, start: t.start, shared: v.Format() < format.SigningKeys}
	s.unpublished = !s.shared && !published
	if s.unpublished && t.process.Published > 0 && t.process.JoinedIn >= format.SigningKeys &&
		!s.replica.Removed {
		t.clients.Failf("a member publishes its signing key before it serves",
			"%s has joined, and issues a token that no other member accepts", s.replica.Name)
	}
	_, revision := v.Auth()
	caller := model.Caller{User: user, Revision: revision}
	if signers := t.clients.signers[caller]; !slices.Contains(signers, s) {
		t.clients.signers[caller] = append(signers, s)
	}
	return t.Tokens.Issue(v, user)
}

// keyMayBeUnknown reports whether one of a caller's tokens has a key that a member may lack.
func (cl *Clients) keyMayBeUnknown(caller model.Caller) bool {
	return slices.ContainsFunc(cl.signers[caller], func(s signer) bool {
		if s.shared {
			return cl.Checks.Format() >= format.SigningKeys
		}
		removed := s.replica.Removed || s.replica.Gone // also by a recovery from quorum loss
		return s.unpublished || removed || s.replica.Starts-s.start >= validStarts
	})
}
