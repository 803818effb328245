package secrets

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"
)

func TestPasswords(t *testing.T) {
	s := NewPasswords(bcrypt.MinCost)
	hash, err := s.Hash("right", nil)
	if err != nil {
		t.Fatal(err)
	}
	other, err := s.Hash("right", nil)
	if err != nil || string(other) == string(hash) {
		t.Errorf("two hashes of one password are equal: %v", err)
	}
	for range 2 { // the second time by memory
		if !s.Matches(hash, "right") || !s.Matches(other, "right") {
			t.Error("the right password does not match")
		}
		for _, wrong := range []string{"", "wrong", "right "} {
			if s.Matches(hash, wrong) {
				t.Errorf("%q matches", wrong)
			}
		}
		if s.Matches(nil, "") || s.Matches(nil, "right") {
			t.Error("a password matches where there is none")
		}
	}
	if _, err := s.Hash(strings.Repeat("x", 73), nil); err == nil {
		t.Error("a password was cut off in silence")
	}
	if one, other := s.Key(), s.Key(); one == other {
		t.Error("a key can be guessed")
	}
}

// How long it takes to refuse a password tells nothing of the user: it depends on the cost of a stored hash, which may be another one than that of new hashes.
func TestPasswords_RefusesAsSlowlyAsAHashIs(t *testing.T) {
	s := NewPasswords(bcrypt.MinCost)
	for _, cost := range []int{bcrypt.MinCost, bcrypt.MinCost + 2} {
		hash, err := bcrypt.GenerateFromPassword([]byte("right"), cost)
		if err != nil {
			t.Fatal(err)
		}
		looksLike := s.dummyHash(hash)
		if got, err := bcrypt.Cost(looksLike); err != nil || got != cost {
			t.Errorf("cost %d, %v; want %d", got, err, cost)
		}
		if err := bcrypt.CompareHashAndPassword(looksLike, []byte("right")); !errors.Is(err, bcrypt.ErrMismatchedHashAndPassword) {
			t.Errorf("no time is spent: %v", err)
		}
	}
	if got, err := bcrypt.Cost(s.dummyHash(nil)); err != nil || got != bcrypt.MinCost {
		t.Errorf("without any user: cost %d, %v", got, err)
	}
}

// Who logs in again does not wait for another hash.
func TestPasswords_KnowWhatWasRight(t *testing.T) {
	s := NewPasswords(bcrypt.MinCost)
	hash, err := s.Hash("right", nil)
	if err != nil {
		t.Fatal(err)
	}
	if s.IsCached(hash, "right") || !s.Matches(hash, "right") || !s.IsCached(hash, "right") {
		t.Error("a password is known exactly when it has matched")
	}
	if s.Matches(hash, "wrong") || s.IsCached(hash, "wrong") {
		t.Error("a wrong password")
	}
}

func TestPasswords_TheSamePasswordKeepsItsHash(t *testing.T) {
	password := strings.Repeat("x", 72)
	current, err := NewPasswords(5).Hash(password, nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		cost     int
		password string
		kept     bool
	}{
		"the same":         {5, password, true},
		"at a lower cost":  {4, password, true},
		"at a higher cost": {6, password, false},
		"another":          {5, "another", false},
		"too long":         {5, password + "y", false},
	} {
		hash, _ := NewPasswords(c.cost).Hash(c.password, current)
		if kept := string(hash) == string(current); kept != c.kept {
			t.Errorf("%s: the hash is kept: %v", name, kept)
		}
	}
}
