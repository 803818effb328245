// Package secrets creates password hashes, auth tokens and their signing keys. It supplies the
// randomness, files and clock that the deterministic packages node/api/call and node/api/token
// cannot use. It is safe for concurrent use.
package secrets

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync"

	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/call"
)

// Passwords hashes passwords with bcrypt. That takes about 50 ms of CPU at the default cost, so
// clients queue for it (call.Hashing). To make repeated and parallel logins fast, a verified
// password is cached in memory, as an HMAC whose key never leaves the process.
type Passwords struct {
	cost int
	key  []byte

	mu sync.Mutex
	// verified maps a bcrypt hash to the digest of its correct password.
	verified map[string][sha256.Size]byte
}

var _ call.Secrets = (*Passwords)(nil)

// maxVerified bounds the cache, which is cleared when full.
const maxVerified = 10_000

// NewPasswords returns a hasher. An invalid cost selects bcrypt's default.
func NewPasswords(cost int) *Passwords {
	if cost < bcrypt.MinCost || cost > bcrypt.MaxCost {
		cost = bcrypt.DefaultCost
	}
	return &Passwords{cost: cost, key: []byte(NewKey()), verified: map[string][sha256.Size]byte{}}
}

// Key implements call.Secrets.
func (p *Passwords) Key() string { return NewKey() }

// NewKey returns a random key for signing tokens before data format 15, or for hashing.
func NewKey() string { return rand.Text() + rand.Text() }

// Hash implements call.Secrets. It replaces a current hash whose cost is too low.
func (p *Passwords) Hash(password string, current []byte) ([]byte, error) {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), p.cost)
	if errors.Is(err, bcrypt.ErrPasswordTooLong) {
		return nil, status.Error(codes.InvalidArgument, "etcdserver: password must be at most 72 bytes")
	}
	cost, _ := bcrypt.Cost(current) // 0 if it is no hash
	if cost >= p.cost && p.Matches(current, password) {
		return current, nil
	}
	return hash, err
}

// Refuse implements call.Secrets. It takes as long as Matches does for a wrong password, which
// depends on the cost of hash.
func (p *Passwords) Refuse(hash []byte, password string) {
	_ = bcrypt.CompareHashAndPassword(p.dummyHash(hash), []byte(password))
}

// dummyHash returns a well-formed hash with the same cost as hash, and no known password.
func (p *Passwords) dummyHash(hash []byte) []byte {
	cost, err := bcrypt.Cost(hash)
	if err != nil {
		cost = p.cost
	}
	return fmt.Appendf(nil, "$2a$%02d$%s", cost, strings.Repeat("x", 53))
}

// Matches implements call.Secrets.
func (p *Passwords) Matches(hash []byte, password string) bool {
	if p.IsCached(hash, password) {
		return true
	}
	if bcrypt.CompareHashAndPassword(hash, []byte(password)) != nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.verified) >= maxVerified {
		clear(p.verified)
	}
	p.verified[string(hash)] = p.digest(password)
	return true
}

func (p *Passwords) digest(password string) (digest [sha256.Size]byte) {
	h := hmac.New(sha256.New, p.key)
	h.Write([]byte(password))
	h.Sum(digest[:0])
	return digest
}

// IsCached reports whether the password is cached as correct for hash. It implements call.Secrets.
func (p *Passwords) IsCached(hash []byte, password string) bool {
	digest := p.digest(password)
	p.mu.Lock()
	cached, ok := p.verified[string(hash)]
	p.mu.Unlock()
	return ok && hmac.Equal(cached[:], digest[:])
}
