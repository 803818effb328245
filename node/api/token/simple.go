// Package token issues and verifies auth tokens. Both kinds are signed, so any member can verify
// another's tokens without the Raft log. The replicated state invalidates a token after a password
// change or the user's deletion: see statemachine.Access.
//
// Concurrency: everything is safe for concurrent use.
package token

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Simple issues and verifies opaque tokens (etcd's --auth-token=simple). Each use restarts a
// token's TTL, but only on the member that sees the use.
//
// A token is base64 without padding (RFC 4648, URL alphabet) of:
//
//	varints   the applied index, the auth revision and the Unix time in seconds, all at issue
//	bytes     the user name
//	8 bytes   the beginning of the issuer's public key
//	64 bytes  its Ed25519 signature of the cluster id, the numbers and the name
//
// Before format.SigningKeys the last two are 16 bytes of an HMAC-SHA-256, by View.TokenKey.
type Simple struct {
	cluster uint64
	key     Key
	ttl     time.Duration
	now     func() time.Time
	cache   tokenCache[string] // with the shared secret that signed each token, if any
}

var _ call.Tokens = (*Simple)(nil)

const (
	keyPrefixBytes = 8
	signatureBytes = keyPrefixBytes + ed25519.SignatureSize
	hmacBytes      = 16
)

// Key is the key pair with which one process signs. Never store it: a copy could make any token.
type Key struct{ private ed25519.PrivateKey }

// NewKey derives a key pair from a secret, random seed.
func NewKey(seed [ed25519.SeedSize]byte) Key { return Key{ed25519.NewKeyFromSeed(seed[:])} }

// Public returns the value for core.Config.SigningKey.
func (k Key) Public() logentry.SigningKey {
	return logentry.SigningKey(k.private.Public().(ed25519.PublicKey))
}

// NewSimple returns a provider of tokens with a TTL. now is the wall clock, on which members should
// agree to within a fraction of ttl.
func NewSimple(cluster uint64, key Key, ttl time.Duration, now func() time.Time) *Simple {
	return &Simple{cluster: cluster, key: key, ttl: ttl, now: now}
}

// Issue implements call.Tokens.
func (s *Simple) Issue(v *statemachine.View, user string) (string, error) {
	index, _ := v.Applied()
	_, revision := v.Auth()
	b := binary.AppendUvarint(binary.AppendUvarint(nil, index), revision)
	b = append(binary.AppendVarint(b, s.now().Unix()), user...)
	return base64.RawURLEncoding.EncodeToString(append(b, s.sign(v, b)...)), nil
}

func (s *Simple) sign(v *statemachine.View, content []byte) []byte {
	if v.Format() < format.SigningKeys {
		h := hmac.New(sha256.New, v.TokenKey())
		h.Write(s.message(content))
		return h.Sum(nil)[:hmacBytes]
	}
	public := s.key.Public()
	return slices.Concat(public[:keyPrefixBytes], ed25519.Sign(s.key.private, s.message(content)))
}

// verify also accepts this process's key before it is published, which takes a moment after the
// format upgrade.
func (s *Simple) verify(v *statemachine.View, content, signature []byte) bool {
	if v.Format() < format.SigningKeys {
		return hmac.Equal(signature, s.sign(v, content))
	}
	prefix := signature[:keyPrefixBytes]
	public, known := s.key.Public(), true
	if !bytes.HasPrefix(public[:], prefix) {
		public, known = v.SigningKey(prefix)
	}
	return known && ed25519.Verify(public[:], s.message(content), signature[keyPrefixBytes:])
}

// UsesSharedKey implements call.Tokens.
func (*Simple) UsesSharedKey(v *statemachine.View) bool { return len(v.TokenKey()) > 0 }

func (s *Simple) message(content []byte) []byte {
	return append(binary.BigEndian.AppendUint64(nil, s.cluster), content...)
}

// Read implements call.Tokens. A cached token ends with the shared secret that signed it. One with
// a member's signature lasts while it is in use, also if its key has been dropped since.
func (s *Simple) Read(v *statemachine.View, text string) (logentry.Caller, error) {
	authEnabled, _ := v.Auth()
	cached := s.cache.find(text)
	if authEnabled && cached != nil && cached.terms == string(v.TokenKey()) {
		if !cached.touch(s.now(), s.ttl) {
			return logentry.Caller{}, rpctypes.ErrGRPCInvalidAuthToken
		}
		return cached.caller, nil
	}
	t, ok := parse(text, v.Format())
	applied, _ := v.Applied()
	switch {
	case ok && t.index > applied:
		return logentry.Caller{}, call.ErrBehind
	case !authEnabled:
		return logentry.Caller{}, nil
	case !ok, s.now().Sub(t.issued) > s.ttl, !s.verify(v, t.content, t.signature):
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

// parse reads a token in the reader's format version. One of a later version still has its index in
// the same place, which shows that the reader is behind.
func parse(text string, in format.Version) (t parsedToken, ok bool) {
	size := signatureBytes
	if in < format.SigningKeys {
		size = hmacBytes
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) < size {
		return t, false
	}
	t.content = b[:len(b)-size]
	t.signature = b[len(b)-size:]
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
