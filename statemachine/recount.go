package statemachine

import "github.com/detcd/detcd/statemachine/store"

// Recount is what View.Sizes says of the machine's present state, added up anew from what is in memory. It walks all of that: it is for
// tests and the simulator, which hold the running sum to it.
func (m *Machine) Recount() (sum int64) {
	seen := map[*store.Version]bool{} // looked up, never ranged
	count := func(v *store.Version) {
		if v != nil && !seen[v] {
			seen[v] = true
			sum += versionBytes(v)
		}
	}
	keys := func(chain uint32) bool {
		sum += keyOverhead
		for v := m.store.Newest(chain); v != nil; v = m.store.Before(v) {
			count(v)
		}
		return true
	}
	ascend(m.live, nil, keys)
	ascend(m.dead, nil, keys)
	// An event outlives its place in its key's chain when a later version of the key is the first to be readable.
	log := m.store.Log()
	for i := log.Held(); i < log.End(); i++ {
		count(log.At(i))
	}
	for _, t := range m.tables.all() {
		sum += t.Recount()
	}
	return sum
}
