// Package token issues and verifies auth tokens. Both kinds are signed, so any member can verify
// another's tokens without the Raft log. The replicated state invalidates a token after a password
// change or the user's deletion: see statemachine.Access.
//
// Concurrency: everything is safe for concurrent use.
package token

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Simple issues and verifies opaque tokens (etcd's --auth-token=simple). Each use restarts a
// token's TTL, but only on the member that sees the use.
//
// A token is base64 without padding (RFC 4648, URL alphabet) of:
//
//	varints   the applied index, the auth revision and the Unix time in seconds, all at issue
//	bytes     the user name
//	16 bytes  the first half of HMAC-SHA-256 of the cluster id and the above, by View.TokenKey
type Simple struct {
	cluster uint64
	ttl     time.Duration
	now     func() time.Time
	cache   tokenCache
}

var _ call.Tokens = (*Simple)(nil)

const signatureBytes = 16

// NewSimple returns a provider of tokens with a TTL. now is the wall clock, on which members should
// agree to within a fraction of ttl.
func NewSimple(cluster uint64, ttl time.Duration, now func() time.Time) *Simple {
	return &Simple{cluster: cluster, ttl: ttl, now: now}
}

// Issue implements call.Tokens.
func (s *Simple) Issue(v *statemachine.View, user string) (string, error) {
	index, _ := v.Applied()
	_, revision := v.Auth()
	b := binary.AppendUvarint(binary.AppendUvarint(nil, index), revision)
	b = append(binary.AppendVarint(b, s.now().Unix()), user...)
	return base64.RawURLEncoding.EncodeToString(append(b, s.sign(v.TokenKey(), b)...)), nil
}

func (s *Simple) sign(key, content []byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write(binary.BigEndian.AppendUint64(nil, s.cluster))
	h.Write(content)
	return h.Sum(nil)[:signatureBytes]
}

// Read implements call.Tokens.
func (s *Simple) Read(v *statemachine.View, text string) (logentry.Caller, error) {
	authEnabled, _ := v.Auth()
	if cached := s.cache.find(text); authEnabled && cached != nil && cached.signingKey == string(v.TokenKey()) {
		if !cached.touch(s.now(), s.ttl) {
			return logentry.Caller{}, rpctypes.ErrGRPCInvalidAuthToken
		}
		return cached.caller, nil
	}
	t, ok := parse(text)
	applied, _ := v.Applied()
	switch {
	case ok && t.index > applied:
		return logentry.Caller{}, call.ErrBehind
	case !authEnabled:
		return logentry.Caller{}, nil
	case !ok, !hmac.Equal(t.signature, s.sign(v.TokenKey(), t.content)), s.now().Sub(t.issued) > s.ttl:
		return logentry.Caller{}, rpctypes.ErrGRPCInvalidAuthToken
	}
	s.cache.add(text, string(v.TokenKey()), t.caller, s.now(), s.ttl)
	return t.caller, nil
}

// parsedToken is a token's content. It is untrusted until the signature is verified.
type parsedToken struct {
	index              uint64
	caller             logentry.Caller
	issued             time.Time
	content, signature []byte
}

func parse(text string) (t parsedToken, ok bool) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) < signatureBytes {
		return t, false
	}
	t.content = b[:len(b)-signatureBytes]
	t.signature = b[len(b)-signatureBytes:]
	rest := t.content
	next := func(read func([]byte) (uint64, int)) uint64 {
		n, size := read(rest)
		if size <= 0 {
			rest = nil
			return 0
		}
		rest = rest[size:]
		return n
	}
	t.index, t.caller.AuthRevision = next(binary.Uvarint), next(binary.Uvarint)
	t.issued = time.Unix(int64(next(func(b []byte) (uint64, int) {
		n, size := binary.Varint(b)
		return uint64(n), size
	})), 0)
	t.caller.User = string(rest)
	return t, t.caller.User != ""
}
