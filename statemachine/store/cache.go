package store

import (
	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
)

// The cache keeps decoded copies of key-values that are in files, so that data in use costs no
// read, decompression or delta chain. It is never the only copy, so it can yield at any time.
//
// Readers only add to it, and only while it has free space. So a scan of more than fits keeps its
// first part, and does not evict the rest. The writer alone evicts, with the CLOCK algorithm. A
// value that it has seen in the cache therefore stays there for the rest of its turn.

const (
	// cachedOverhead is the memory of a cached key-value in addition to its bytes.
	cachedOverhead = 64
	// unreadDivisor sets the share of the cache for new values that no client has read yet, as a
	// resumed watch would. Most values are never read, and should not fill the cache.
	unreadDivisor = 8
	// spareDivisor sets the share that TrimCache tries to keep free, for values that come into use.
	spareDivisor = 128
	// maxSweepSlots bounds the time that TrimCache spends on that.
	maxSweepSlots = 32 << 10
)

// trimsPerSweep is the number of calls of TrimCache in which the hand passes all slots, if the
// cache has free space. At ten calls a second, an unused value stays for five to ten minutes.
var trimsPerSweep = mark.NewThreshold("store.trimsPerSweep", 1, 3000)

// cachedValue is a decoded key-value. Only used changes.
type cachedValue struct {
	kv []byte
	// crc is kv's checksum. The base of a delta is cached without its handle at hand, so it is
	// compared with the handle at each use.
	crc  uint32
	used atomic.Bool // it has been read since the hand last passed
}

// cachePage has the cached values of a slotPage. It lives as long as that page.
type cachePage [slotsPerPage]atomic.Pointer[cachedValue]

// valueCache is the accounting of the cachePages.
type valueCache struct {
	bytes, limit atomic.Int64

	// Only the writer uses the remaining fields.
	hand uint32 // the next slot to visit
	// credit is how far the hand is due to advance, in slots times trimsPerSweep.
	credit int64
	// unread lists the values that entered the cache when they were written, oldest first. Some
	// have been read or evicted since.
	unread      []unreadValue
	unreadBytes int64
}

type unreadValue struct{ slot, size uint32 }

// cacheMode is how a read uses the cache.
type cacheMode uint8

const (
	// bypassCache reads the file, to verify it.
	bypassCache cacheMode = iota
	// peekCache leaves the cache unchanged. A copy of the whole store says nothing about use.
	peekCache
	// fillCache adds the value, or marks it as used.
	fillCache
)

func cachedBytes(size int) int64 { return int64(size) + cachedOverhead }

// cached returns the slot's cached value, or nil.
func (s slotRef) cached(mode cacheMode) *cachedValue {
	page := s.page.cache.Load()
	if page == nil || mode == bypassCache {
		return nil
	}
	c := page[s.i].Load()
	if c != nil && mode == fillCache && !c.used.Load() {
		c.used.Store(true)
	}
	return c
}

// inMemory returns a handle's key-value if that needs no file, or nil.
func (ext *externalValues) inMemory(handle *valueHandle, mode cacheMode) []byte {
	// Written fills the cache before it drops the resident copy, so this order misses neither.
	ref := ext.slot(handle.slot)
	if kv := ref.resident(); kv != nil {
		return kv
	}
	if c := ref.cached(mode); c != nil && c.crc == handle.crc {
		return c.kv
	}
	return nil
}

// hasSpace reports whether the cache would take a key-value now.
func (c *valueCache) hasSpace(size int) bool {
	return c.bytes.Load()+cachedBytes(size) <= c.limit.Load()
}

var markCacheFull = mark.New("a value is not cached, as the cache is full")

// addToCache caches a slot's key-value, if there is space. The slot must not be freed meanwhile: a
// reader's pinned view ensures that.
func (ext *externalValues) addToCache(slot uint32, kv []byte, crc uint32, used bool) {
	cache, bytes := &ext.cache, cachedBytes(len(kv))
	if !cache.hasSpace(len(kv)) {
		markCacheFull.HitIf(cache.limit.Load() > 0)
		return
	}
	ref := ext.slot(slot)
	if ref.page.cache.Load() == nil {
		ref.page.cache.CompareAndSwap(nil, new(cachePage))
	}
	c := &cachedValue{kv: kv, crc: crc}
	c.used.Store(used)
	if ref.page.cache.Load()[ref.i].CompareAndSwap(nil, c) {
		cache.bytes.Add(bytes) // concurrent readers may overshoot, until the next TrimCache
	}
}

// evict drops a slot's cached value, if it has one. Only the writer may call it.
func (ext *externalValues) evict(slot uint32) {
	ref := ext.slot(slot)
	if c := ref.cached(peekCache); c != nil {
		ref.page.cache.Load()[ref.i].Store(nil)
		ext.cache.bytes.Add(-cachedBytes(len(c.kv)))
	}
}

// cacheWritten caches a key-value that has just been written to a file, in place of older ones that
// no client has read.
func (ext *externalValues) cacheWritten(slot uint32, loc *valueLocation) {
	cache, bytes := &ext.cache, cachedBytes(len(loc.kv))
	share := cache.limit.Load() / unreadDivisor
	if bytes > share {
		return
	}
	for cache.unreadBytes+bytes > share {
		oldest := cache.unread[0]
		cache.unread = cache.unread[1:]
		cache.unreadBytes -= cachedBytes(int(oldest.size))
		if c := ext.slot(oldest.slot).cached(peekCache); c != nil && !c.used.Load() {
			ext.evict(oldest.slot)
		}
	}
	cache.unread = append(cache.unread, unreadValue{slot, loc.size})
	cache.unreadBytes += bytes
	ext.addToCache(slot, loc.kv, loc.crc, false)
}

var (
	markCacheYields = mark.New("the cache drops a value in use, as its limit has fallen")
	markCacheAges   = mark.New("an unused value leaves the cache")
)

// TrimCache sets the cache's limit in bytes, which is 0 at first. It evicts what exceeds the limit,
// and some values that are no longer used. Call it at each tick.
func (s *Store) TrimCache(limit int64) {
	ext, cache := &s.external, &s.external.cache
	cache.limit.Store(limit)
	slots := uint32(ext.pages.len() * slotsPerPage)
	cache.credit += int64(slots)
	due := cache.credit / int64(trimsPerSweep.Get())
	cache.credit %= int64(trimsPerSweep.Get())
	for visited := range int64(slots) {
		bytes := cache.bytes.Load()
		crowded := bytes > limit-limit/spareDivisor && visited < maxSweepSlots
		if bytes == 0 || bytes <= limit && !crowded && visited >= due {
			return
		}
		slot := cache.hand % slots
		cache.hand = slot + 1
		c := ext.slot(slot).cached(peekCache)
		if c == nil {
			continue
		}
		used := c.used.Swap(false)
		if !used || bytes > limit {
			markCacheYields.HitIf(used)
			markCacheAges.HitIf(!used)
			ext.evict(slot)
		}
	}
}

// CacheLimit returns the limit of the last TrimCache. Any goroutine may call it.
func (s *Store) CacheLimit() int64 { return s.external.cache.limit.Load() }

// CachedBytes returns the memory that the cache takes. Any goroutine may call it.
func (s *Store) CachedBytes() int64 { return s.external.cache.bytes.Load() }

// Cached returns a version's key-value if it is in memory, or nil.
func (s *Store) Cached(v *Version) []byte {
	if handle := v.handle(); handle != nil {
		return s.external.inMemory(handle, peekCache)
	}
	return v.KV()
}
