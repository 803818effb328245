package server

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

// secrets hashes passwords by bcrypt. That takes some 50 ms of a processor at the usual cost, so
// clients take turns at it (call.Hashing). A password that was right is remembered as long as the
// process lives, as a digest by a key that never leaves it: who logs in again, or with many clients
// at once, does not wait for another 50 ms.
type secrets struct {
	cost int
	key  []byte

	mu sync.Mutex
	// right holds the digest of the password for each hash that one was right for.
	right map[string][sha256.Size]byte
}

var _ call.Secrets = (*secrets)(nil)

// rightMax bounds what is remembered; beyond that all is forgotten.
const rightMax = 10_000

func newSecrets(cost int) *secrets {
	if cost < bcrypt.MinCost || cost > bcrypt.MaxCost {
		cost = bcrypt.DefaultCost
	}
	return &secrets{cost: cost, key: random(), right: map[string][sha256.Size]byte{}}
}

// random are 32 bytes that nobody can guess.
func random() []byte {
	b := make([]byte, 32)
	_, _ = rand.Read(b) // never fails
	return b
}

// Key implements call.Secrets.
func (s *secrets) Key() string { return newTokenKey() }

// newTokenKey makes a key that nobody can guess.
func newTokenKey() string { return rand.Text() + rand.Text() }

// Hash implements call.Secrets.
func (s *secrets) Hash(password string) ([]byte, error) {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), s.cost)
	if errors.Is(err, bcrypt.ErrPasswordTooLong) {
		return nil, status.Error(codes.InvalidArgument, "etcdserver: a password has at most 72 bytes")
	}
	return hash, err
}

// Refuse implements call.Secrets. It takes as long as Matches does for a wrong password, which depends on the cost that hash was made with.
func (s *secrets) Refuse(hash []byte, password string) {
	_ = bcrypt.CompareHashAndPassword(s.unmatched(hash), []byte(password))
}

// unmatched looks like a hash, and is as slow to compare as a given one. No password is known for it.
func (s *secrets) unmatched(hash []byte) []byte {
	cost, err := bcrypt.Cost(hash)
	if err != nil {
		cost = s.cost
	}
	return fmt.Appendf(nil, "$2a$%02d$%s", cost, strings.Repeat("x", 53))
}

// Matches implements call.Secrets.
func (s *secrets) Matches(hash []byte, password string) bool {
	if s.Knows(hash, password) {
		return true
	}
	if bcrypt.CompareHashAndPassword(hash, []byte(password)) != nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.right) >= rightMax {
		clear(s.right)
	}
	s.right[string(hash)] = s.digest(password)
	return true
}

func (s *secrets) digest(password string) (digest [sha256.Size]byte) {
	h := hmac.New(sha256.New, s.key)
	h.Write([]byte(password))
	h.Sum(digest[:0])
	return digest
}

// Knows implements call.Secrets.
func (s *secrets) Knows(hash []byte, password string) bool {
	digest := s.digest(password)
	s.mu.Lock()
	known, ok := s.right[string(hash)]
	s.mu.Unlock()
	return ok && hmac.Equal(known[:], digest[:])
}
