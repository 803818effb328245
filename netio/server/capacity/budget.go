package capacity

import (
	"math"
	"sync"
)

// Budget is node.Limits.StoreBytes, as things are now.
func (m *Memory) Budget() int64 {
	return memoryBudget(m.configuredBudget, m.Limit().Bytes, installedOnce())
}

// ToolBudget is that of a member without flags on this machine.
func ToolBudget() int64 {
	return memoryBudget(0, readSystemLimits(GroupRoot).effective(0).Bytes, installedOnce())
}

var installedOnce = sync.OnceValue(installedMemory)

// memoryBudget is how much memory keys, small values and their history may take before small values
// leave it, too; 0: any. limit is what bounds the process (or unbounded), and installed what
// the machine has (0: unknown). What runs beside the member, as an API server does, wants memory, too.
func memoryBudget(configured, limit, installed int64) int64 {
	switch {
	case configured != 0:
		return max(configured, 0)
	case limit != unbounded:
		return limit / 2
	}
	return installed / 4
}

// historyBudget is how much memory history may take with its small values; 0: the member's default.
// Who has asked for a budget wants them in memory up to that.
func historyBudget(configured int64) int64 {
	if configured < 0 {
		return math.MaxInt64
	}
	return configured
}
