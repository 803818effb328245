package token

import (
	"hash/fnv"
	"time"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/logentry"
)

// tokenCache holds verified tokens, to avoid verifying them again. A cached token's TTL counts from
// its last use. The cache is lock-free: a bucket's list is copied on write.
type tokenCache struct {
	buckets [1024]atomic.Pointer[cacheEntry]
}

// cacheEntry is one token. Only lastUsed changes.
type cacheEntry struct {
	token, signingKey string
	caller            logentry.Caller
	lastUsed          atomic.Int64 // Unix seconds
	next              *cacheEntry
}

func (c *tokenCache) bucket(token string) *atomic.Pointer[cacheEntry] {
	h := fnv.New32a()
	h.Write([]byte(token[max(0, len(token)-16):])) // the signature, which varies the most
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

// touch records a use. It returns false if the token has expired.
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

// maxEntriesPerUser bounds one user's tokens in a bucket, so that repeated logins neither fill the
// memory nor slow down other users. An evicted token is verified again, and its TTL then counts
// from the time it was issued.
var maxEntriesPerUser = mark.NewThreshold("token.maxEntriesPerUser", 1, 16)

// add inserts a token, and evicts the expired tokens of its bucket.
func (c *tokenCache) add(token, signingKey string, caller logentry.Caller, now time.Time, ttl time.Duration) {
	bucket := c.bucket(token)
	for {
		old := bucket.Load()
		head := &cacheEntry{token: token, signingKey: signingKey, caller: caller}
		head.lastUsed.Store(now.Unix())
		evicted := old.evictionCandidate(caller.User)
		for e := old; e != nil; e = e.next {
			last := e.lastUsed.Load()
			if e != evicted && e.token != token && now.Sub(time.Unix(last, 0)) <= ttl {
				kept := &cacheEntry{token: e.token, signingKey: e.signingKey, caller: e.caller, next: head.next}
				kept.lastUsed.Store(last)
				head.next = kept
			}
		}
		if bucket.CompareAndSwap(old, head) {
			return
		}
	}
}

// evictionCandidate returns the user's least recently used token in the list that starts at e, or
// nil if the user is below maxEntriesPerUser.
func (e *cacheEntry) evictionCandidate(user string) (oldest *cacheEntry) {
	n := 0
	for ; e != nil; e = e.next {
		if e.caller.User == user {
			n++
			if oldest == nil || e.lastUsed.Load() < oldest.lastUsed.Load() {
				oldest = e
			}
		}
	}
	if n < maxEntriesPerUser.Get() {
		return nil
	}
	return oldest
}
