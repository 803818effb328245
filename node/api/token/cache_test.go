package token

import (
	"fmt"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/detcd/detcd/statemachine/logentry"
)

// Who logs in again and again does not fill the memory, and costs others nothing.
func TestUses_ManyTokensOfOneUser(t *testing.T) {
	var all tokenCache[string]
	now := time.Unix(1000, 0)
	all.add("of somebody else", "k", logentry.Caller{User: "somebody else"}, now, time.Hour)
	tokens := 4 * maxEntriesPerUser.Get() * len(all.buckets)
	for i := range tokens {
		all.add(fmt.Sprintf("token %d", i), "k", logentry.Caller{User: "busy"}, now.Add(time.Duration(i)*time.Millisecond), time.Hour)
	}
	for i := range all.buckets {
		n := 0
		for u := all.buckets[i].Load(); u != nil; u = u.next {
			n++
		}
		if n > maxEntriesPerUser.Get()+1 {
			t.Fatalf("a list has %d tokens", n)
		}
	}
	if all.find("of somebody else") == nil {
		t.Error("the token of another user is forgotten")
	}
	if all.find(fmt.Sprintf("token %d", tokens-1)) == nil {
		t.Error("the newest token is forgotten")
	}
}

// A JWT can be verified again, so neither many users nor a long TTL may fill the memory.
func TestJWT_ManyUsersShareABoundedCache(t *testing.T) {
	defer maxEntriesPerUser.Set(2)()
	key := []byte("key")
	now := func() time.Time { return time.Unix(1000, 0) }
	j, err := NewJWT(JWTOptions{Method: "HS256", Private: key, TTL: time.Hour}, now)
	if err != nil {
		t.Fatal(err)
	}
	capacity := maxEntriesPerUser.Get() * len(j.cache.buckets)
	for i := range 2 * capacity {
		claims := jwt.MapClaims{"username": fmt.Sprint(i), "revision": 1}
		text, _ := jwt.NewWithClaims(j.method, claims).SignedString(key)
		if _, _, ok := j.verify(text); !ok || j.cache.find(text) == nil {
			t.Fatalf("token %d is refused, or not cached", i)
		}
	}
	cached := 0
	for i := range j.cache.buckets {
		for e := j.cache.buckets[i].Load(); e != nil; e = e.next {
			cached++
		}
	}
	if cached > capacity {
		t.Errorf("%d tokens are cached, want at most %d", cached, capacity)
	}
}
