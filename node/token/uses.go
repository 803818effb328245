package token

import (
	"hash/fnv"
	"time"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/statemachine"
)

// tokenCache are the tokens that this member has seen, with their last uses, so that a token in use goes on, and is not checked anew each time. There are no locks: a list that changes is replaced.
type tokenCache struct {
	buckets [1024]atomic.Pointer[cacheEntry]
}

// cacheEntry is one token. Only last changes.
type cacheEntry struct {
	token, key string
	caller     statemachine.Caller
	lastUsed   atomic.Int64 // seconds since 1970
	next       *cacheEntry
}

func (c *tokenCache) bucket(token string) *atomic.Pointer[cacheEntry] {
	h := fnv.New32a()
	h.Write([]byte(token[max(0, len(token)-16):])) // the signature, which differs the most
	return &c.buckets[h.Sum32()%uint32(len(c.buckets))]
}

func (c *tokenCache) find(token string) *cacheEntry {
	for e := c.bucket(token).Load(); e != nil; e = e.next {
		if e.token == token {
			return e
		}
	}
	return nil
}

// touch notes a use. False: the last one was too long ago.
func (e *cacheEntry) touch(now time.Time, ttl time.Duration) bool {
	last := e.lastUsed.Load()
	if now.Sub(time.Unix(last, 0)) > ttl {
		return false
	}
	if now.Unix() > last {
		e.lastUsed.Store(now.Unix())
	}
	return true
}

// maxEntriesPerUser is how many tokens of one user a list has at most. Somebody who logs in again and again must not fill the memory, nor make the lists long for others. What is forgotten here is
// checked anew, and lasts from when it was made.
const maxEntriesPerUser = 16

// add takes a token in, and forgets those of its list that have ended.
func (c *tokenCache) add(token, key string, caller statemachine.Caller, now time.Time, ttl time.Duration) {
	bucket := c.bucket(token)
	for {
		old := bucket.Load()
		first := &cacheEntry{token: token, key: key, caller: caller}
		first.lastUsed.Store(now.Unix())
		evicted := old.evictionCandidate(caller.User)
		for e := old; e != nil; e = e.next {
			last := e.lastUsed.Load()
			if e != evicted && e.token != token && now.Sub(time.Unix(last, 0)) <= ttl {
				kept := &cacheEntry{token: e.token, key: e.key, caller: e.caller, next: first.next}
				kept.lastUsed.Store(last)
				first.next = kept
			}
		}
		if bucket.CompareAndSwap(old, first) {
			return
		}
	}
}

// evictionCandidate is the token of a user that was not used for the longest time, if the list from u on has as many of the user as it may.
func (e *cacheEntry) evictionCandidate(user string) (oldest *cacheEntry) {
	n := 0
	for ; e != nil; e = e.next {
		if e.caller.User == user {
			if n++; oldest == nil || e.lastUsed.Load() < oldest.lastUsed.Load() {
				oldest = e
			}
		}
	}
	if n < maxEntriesPerUser {
		return nil
	}
	return oldest
}
