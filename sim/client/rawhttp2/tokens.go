package rawhttp2

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"time"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/token"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine/format"
)

// tokens issues the valid and invalid tokens of a conversation.
type tokens struct {
	// The server trusts issuer, and not foreign, which has another key or cluster.
	issuer, foreign call.Tokens
	// forger has the cluster's whole state, as from a backup, and a key of its own. It may be nil.
	forger call.Tokens
	age    time.Duration // of the token that is being issued
}

// draw picks a kind of token, and returns the server's provider. With a key pair it may have only
// the public key, as when a third party issues the tokens.
func (t *tokens) draw(rng *prng.Source) call.Tokens {
	now := func() time.Time { return time.Unix(1_800_000_000, 0).Add(-t.age) }
	if rng.Permille(500) {
		t.issuer = token.NewSimple(1, token.NewKey([32]byte{1}), time.Minute, now)
		t.foreign = token.NewSimple(2, token.NewKey([32]byte{1}), time.Minute, now)
		t.forger = token.NewSimple(1, token.NewKey([32]byte{2}), time.Minute, now)
		return t.issuer
	}
	provider := func(public, private []byte) call.Tokens {
		return must(token.NewJWT(token.JWTOptions{
			Method: "EdDSA", Public: public, Private: private, TTL: time.Minute}, now))
	}
	public, private := keyPair(1)
	_, other := keyPair(2)
	t.issuer = provider(public, private)
	t.foreign = provider(nil, other)
	if rng.Permille(500) {
		return provider(public, nil)
	}
	return t.issuer
}

// keyPair returns PEM keys for Ed25519, whose signatures are deterministic.
func keyPair(seed byte) (public, private []byte) {
	key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize))
	public = must(x509.MarshalPKIXPublicKey(key.Public()))
	private = must(x509.MarshalPKCS8PrivateKey(key))
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})
}

// token returns a token of a kind that exchanges.txt names, or "" in a run without users.
func (s *server) token(kind string) string {
	t := &s.tokens
	issuer := t.issuer
	user := client.RootUser
	scheme := ""
	if issuer == nil {
		return ""
	}
	switch kind {
	case "$foreign":
		issuer = t.foreign
	case "$expired":
		t.age = 2 * time.Minute
	case "$nameless":
		user = ""
	case "$stranger":
		user = "stranger"
	case "$bearer":
		scheme = "Bearer "
	}
	v := s.AcquireView()
	defer v.Release()
	if issuer == t.foreign && t.forger != nil && v.Format() >= format.SigningKeys {
		issuer = t.forger
	}
	text := must(issuer.Issue(v, user))
	t.age = 0
	return scheme + text
}

// must is for operations on constant input.
func must[T any](value T, err error) T {
	if err != nil {
		panic("exchange: " + err.Error())
	}
	return value
}
