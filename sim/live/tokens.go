package live

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// volatileTokens rejects tokens that are older than the member's process. detcd's tokens survive a
// restart, but etcd keeps its simple tokens in memory, so clients must be able to renew them.
type volatileTokens struct {
	signed  call.Tokens
	world   *world.World
	started time.Duration
}

// Issue implements call.Tokens. It appends the time, which the signed token has only in seconds.
func (t volatileTokens) Issue(v *statemachine.View, user string) (string, error) {
	token, err := t.signed.Issue(v, user)
	return fmt.Sprintf("%s.%d", token, t.world.Now()), err
}

// UsesSharedKey implements call.Tokens.
func (t volatileTokens) UsesSharedKey(v *statemachine.View) bool {
	return t.signed.UsesSharedKey(v)
}

// Read implements call.Tokens.
func (t volatileTokens) Read(v *statemachine.View, token string) (logentry.Caller, error) {
	signed, suffix, _ := strings.Cut(token, ".")
	caller, err := t.signed.Read(v, signed)
	if err != nil || caller.User == "" { // without authentication, any token passes
		return caller, err
	}
	issued, err := strconv.ParseInt(suffix, 10, 64)
	if err != nil || time.Duration(issued) < t.started {
		return logentry.Caller{}, rpctypes.ErrGRPCInvalidAuthToken
	}
	return caller, nil
}
