package capacity

import (
	"math"
	"sync"
)

// Budget returns the current memory budget for keys, small values and their history
// (core.Limits.StoreBytes).
func (m *Memory) Budget() int64 {
	return memoryBudget(m.configuredBudget, m.Limit().Bytes, installedOnce())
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
