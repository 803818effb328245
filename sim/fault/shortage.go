package fault

// newShortages shrinks the memory budget of all members for a while. More calls wait then, and what
// is refused is refused for certain.
func newShortages(r *Injector) actions {
	end := func() { r.clients.MemoryShort = false }
	return actions{mend: end, strike: func(f *strike) bool {
		r.Story.Highlight("all members are short of memory")
		r.clients.MemoryShort = true
		r.After(f.duration(), end)
		return true
	}}
}
