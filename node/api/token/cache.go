package token

import (
	"hash/fnv"
	"time"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/logentry"
)

// tokenCache holds verified tokens, to avoid verifying them again. A cached token's TTL counts from
// its last use. The cache is lock-free: a bucket's list is copied on write. T is what a provider
// must still check at each use.
type tokenCache[T any] struct {
	buckets [1024]atomic.Pointer[cacheEntry[T]]
	// shared applies maxEntriesPerUser to all users together, which bounds the whole cache. It is
	// for tokens that an eviction cannot shorten.
	shared bool
}

// cacheEntry is one token. Only lastUsed changes.
type cacheEntry[T any] struct {
	token    string
	terms    T
	caller   logentry.Caller
	lastUsed atomic.Int64 // Unix seconds
	next     *cacheEntry[T]
}

func (c *tokenCache[T]) bucket(token string) *atomic.Pointer[cacheEntry[T]] {
	h := fnv.New32a()
	h.Write([]byte(token[max(0, len(token)-16):])) // the signature, which varies the most
	return &c.buckets[h.Sum32()%uint32(len(c.buckets))]
}

func (c *tokenCache[T]) find(token string) *cacheEntry[T] {
	for e := c.bucket(token).Load(); e != nil; e = e.next {
		if e.token == token {
			return e
		}
	}
	return nil
}

// touch records a use. It returns false if the token has expired.
func (e *cacheEntry[T]) touch(now time.Time, ttl time.Duration) bool {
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
func (c *tokenCache[T]) add(
	token string, terms T, caller logentry.Caller, now time.Time, ttl time.Duration,
) {
	bucket := c.bucket(token)
	for {
		old := bucket.Load()
		head := &cacheEntry[T]{token: token, terms: terms, caller: caller}
		head.lastUsed.Store(now.Unix())
		evicted := c.evictionCandidate(old, caller.User)
		for e := old; e != nil; e = e.next {
			last := e.lastUsed.Load()
			if e != evicted && e.token != token && now.Sub(time.Unix(last, 0)) <= ttl {
				kept := &cacheEntry[T]{token: e.token, terms: e.terms, caller: e.caller}
				kept.next = head.next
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
func (c *tokenCache[T]) evictionCandidate(e *cacheEntry[T], user string) (oldest *cacheEntry[T]) {
	n := 0
	for ; e != nil; e = e.next {
		if c.shared || e.caller.User == user {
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
