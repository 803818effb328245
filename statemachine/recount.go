package statemachine

// Recount is what View.Sizes says of the machine's present state, added up anew from what is in memory. It walks all of that: it is for
// tests and the simulator, which hold the running sum to it.
func (m *Machine) Recount() (sum int64) {
	sum = m.keys.Recount()
	for _, t := range m.tables.all() {
		sum += t.Recount()
	}
	return sum
}
