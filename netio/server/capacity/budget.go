package capacity

import (
	"cmp"
	"math"
	"sync"
)

// Budget returns the current memory budget for keys, small values and their history
// (core.Limits.StoreBytes).
func (m *Memory) Budget() int64 {
	return memoryBudget(m.configuredBudget, m.Limit().Bytes, installedOnce())
}

const (
	// cacheDivisor sets the share of the budget that cached values may take. Unless the budget is
	// configured, they take at most defaultCacheBytes.
	cacheDivisor      = 4
	defaultCacheBytes = 1 << 30
	// burstBytes is what the cache leaves free under a small limit, in addition to half of it.
	burstBytes = 64 << 20
)

// maxCacheBytes returns the CacheBudget of a member that has ample free memory.
func (m *Memory) maxCacheBytes() int64 {
	if m.configuredBudget > 0 {
		return min(m.configuredBudget, m.Limit().Bytes/2) / cacheDivisor
	}
	budget := memoryBudget(0, m.Limit().Bytes, installedOnce())
	return min(cmp.Or(budget/cacheDivisor, defaultCacheBytes), defaultCacheBytes)
}

// CacheBudget returns the current memory budget for cached values (core.Limits.CacheBytes). Under a
// limit or GOMEMLIMIT, the cache yields to all other users: it is gone before the process fills
// half of that. The usage includes the cache itself, and lags by a garbage collection. Granting
// only half of what is free keeps that feedback from oscillating.
func (m *Memory) CacheBudget() int64 {
	limit := min(m.Limit().Bytes, processCollector().hint)
	if limit == unbounded {
		return m.maxCacheBytes()
	}
	return max(0, min(m.maxCacheBytes(), (limit/2-burstBytes-m.used())/2))
}

// ToolBudget returns the Budget of a member with default flags on this machine. GOMEMLIMIT lowers
// it: a tool has no flag for that, and a budget refuses no work.
func ToolBudget() int64 {
	limit := min(readSystemLimits(CgroupRoot).effective(0).Bytes, processCollector().hint)
	return memoryBudget(0, limit, installedOnce())
}

var installedOnce = sync.OnceValue(installedMemory)

// memoryBudget returns the bytes that keys, small values and their history may use before small
// values also move to files; 0 means unlimited. limit is the process's limit, or unbounded.
// installed is the machine's memory, or 0 if unknown. Other processes, such as an API server, need
// memory too.
func memoryBudget(configured, limit, installed int64) int64 {
	switch {
	case configured != 0:
		return max(configured, 0)
	case limit != unbounded:
		return limit / 2
	}
	return installed / 4
}

// historyBudget returns the bytes that revision history may use with its small values; 0 means the
// member's default. An explicit budget applies to history in full.
func historyBudget(configured int64) int64 {
	if configured < 0 {
		return math.MaxInt64
	}
	return configured
}
