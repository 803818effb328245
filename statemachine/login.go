package statemachine

import (
	"bytes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Login is the caller of a long-lived call, such as a watch. It lasts as long as the password that
// was given for its token. Setting that password again expires the token, and keeps the hash.
type Login struct {
	logentry.Caller
	hash []byte // the user's, in the last view in which the token was valid
}

var markSamePassword = mark.Rare("a long-lived call outlasts setting its user's same password")

// Access returns the caller's permissions in v, which must stay pinned.
func (l *Login) Access(v *View) Access {
	caller := l.Caller
	u, exists := v.users.Get(user{name: caller.User})
	switch {
	case !exists || !v.head.auth.enabled || caller.AuthRevision < v.head.auth.minRevision:
	case caller.AuthRevision >= u.minRevision:
		l.hash = u.hash
	case len(u.hash) > 0 && bytes.Equal(u.hash, l.hash):
		markSamePassword.Hit()
		caller.AuthRevision = u.minRevision
	}
	return v.Access(caller)
}
