package apitest

import (
	"strings"

	"github.com/detcd/detcd/node/api/call"
)

// Secrets stores passwords unhashed, so that tests are fast.
type Secrets struct{}

var _ call.Secrets = Secrets{}

const hashPrefix = "hash of "

// Hash implements call.Secrets.
func (Secrets) Hash(password string, _ []byte) ([]byte, error) {
	return []byte(hashPrefix + password), nil
}

// Matches implements call.Secrets.
func (Secrets) Matches(hash []byte, password string) bool {
	stored, ok := strings.CutPrefix(string(hash), hashPrefix)
	return ok && stored == password
}

// Refuse implements call.Secrets.
func (Secrets) Refuse([]byte, string) {}

// IsCached implements call.Secrets.
func (Secrets) IsCached([]byte, string) bool { return false }

// Key implements call.Secrets.
func (Secrets) Key() string { return "a key" }
