package statemachine

// Recount is what View.Sizes says of the machine's present state, added up anew from what is in memory. It walks all of that: it is for
// tests and the simulator, which hold the running sum to it.
func (m *Machine) Recount() (sum int64) {
	seen := map[*version]bool{} // looked up, never ranged
	count := func(v *version) {
		if v != nil && !seen[v] {
			seen[v] = true
			sum += v.bytes()
		}
	}
	keys := func(chain uint32) bool {
		sum += keyOverhead
		for v := m.store.newest(chain); v != nil; v = m.store.before(v) {
			count(v)
		}
		return true
	}
	ascend(m.live, nil, keys)
	ascend(m.dead, nil, keys)
	// An event outlives its place in its key's chain when a later version of the key is the first to be readable.
	for i := m.pass.held; i < m.log.end; i++ {
		count(m.log.at(i))
	}
	for _, t := range m.tables.all() {
		sum += t.recount()
	}
	return sum
}

// RecountAging is how many bytes the blocks take that are mostly replaced values which may leave.
// Like Recount it looks at all versions, and relies on no running sum.
func (m *Machine) RecountAging() (bytes int64) {
	s := m.store
	for number := range s.kept {
		b, replaced := &s.kept[number], 0
		for v, word, next := b.at(0); v != nil; v, word, next = b.at(next) {
			if s.mayLeave(place(number)<<32|word, v) {
				replaced += v.words()
			}
		}
		if !b.queued && 2*replaced >= b.filled {
			bytes += int64(len(b.words)) * 8
		}
	}
	return bytes
}
