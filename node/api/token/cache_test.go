package token

import (
	"fmt"
	"testing"
	"time"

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
