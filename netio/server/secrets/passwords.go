// Package secrets makes what proves who a user is: hashes of passwords, tokens, and keys for them.
// It has what the deterministic node/call and node/token can't have: random numbers, files, the
// clock. All of it may be used by any goroutine.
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

	"github.com/detcd/detcd/node/call"
)

// Passwords hashes them by bcrypt. That takes some 50 ms of a processor at the usual cost, so
// clients take turns at it (call.Hashing). A password that was right is remembered as long as the
// process lives, as a digest by a key that never leaves it: who logs in again, or with many clients
// at once, does not wait for another 50 ms.
type Passwords struct {
	cost int
	key  []byte

	mu sync.Mutex
	// verified holds the digest of the password for each hash that one was right for.
	verified map[string][sha256.Size]byte
}

var _ call.Secrets = (*Passwords)(nil)

// maxVerified bounds what is remembered; beyond that all is forgotten.
const maxVerified = 10_000

// NewPasswords takes the usual cost in place of one that bcrypt does not have.
func NewPasswords(cost int) *Passwords {
	if cost < bcrypt.MinCost || cost > bcrypt.MaxCost {
		cost = bcrypt.DefaultCost
	}
	return &Passwords{cost: cost, key: []byte(NewKey()), verified: map[string][sha256.Size]byte{}}
}

// Key implements call.Secrets.
func (s *Passwords) Key() string { return NewKey() }

// NewKey makes a key for tokens that nobody can guess.
func NewKey() string { return rand.Text() + rand.Text() }

// Hash implements call.Secrets.
func (s *Passwords) Hash(password string) ([]byte, error) {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), s.cost)
	if errors.Is(err, bcrypt.ErrPasswordTooLong) {
		return nil, status.Error(codes.InvalidArgument, "etcdserver: password must be at most 72 bytes")
	}
	return hash, err
}

// Refuse implements call.Secrets. It takes as long as Matches does for a wrong password, which depends on the cost that hash was made with.
func (s *Passwords) Refuse(hash []byte, password string) {
	_ = bcrypt.CompareHashAndPassword(s.dummyHash(hash), []byte(password))
}

// dummyHash looks like a hash, and is as slow to compare as a given one. No password is known for it.
func (s *Passwords) dummyHash(hash []byte) []byte {
	cost, err := bcrypt.Cost(hash)
	if err != nil {
		cost = s.cost
	}
	return fmt.Appendf(nil, "$2a$%02d$%s", cost, strings.Repeat("x", 53))
}

// Matches implements call.Secrets.
func (s *Passwords) Matches(hash []byte, password string) bool {
	if s.Knows(hash, password) {
		return true
	}
	if bcrypt.CompareHashAndPassword(hash, []byte(password)) != nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.verified) >= maxVerified {
		clear(s.verified)
	}
	s.verified[string(hash)] = s.digest(password)
	return true
}

func (s *Passwords) digest(password string) (digest [sha256.Size]byte) {
	h := hmac.New(sha256.New, s.key)
	h.Write([]byte(password))
	h.Sum(digest[:0])
	return digest
}

// Knows implements call.Secrets.
func (s *Passwords) Knows(hash []byte, password string) bool {
	digest := s.digest(password)
	s.mu.Lock()
	cached, ok := s.verified[string(hash)]
	s.mu.Unlock()
	return ok && hmac.Equal(cached[:], digest[:])
}
