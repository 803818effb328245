package call

import (
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/statemachine"
)

// sharedKeyLogin is set for a stream whose token was signed with the shared key. A stream outlives
// its token, but not that key: old backups contain it, so the token may be forged.
type sharedKeyLogin bool

// observe records how a token that v has accepted is signed.
func (l *sharedKeyLogin) observe(v *statemachine.View, tokens Tokens, token string) {
	*l = sharedKeyLogin(token != "" && tokens != nil && tokens.UsesSharedKey(v))
}

// check returns an error once the format upgrade has retired the shared key.
func (l sharedKeyLogin) check(v *statemachine.View) error {
	if on, _ := v.Auth(); on && bool(l) && len(v.TokenKey()) == 0 {
		return rpctypes.ErrGRPCInvalidAuthToken
	}
	return nil
}
