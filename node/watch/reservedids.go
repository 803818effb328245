package watch

// minReservedIDs is the minimum number of recently reserved ids that a stream remembers.
const minReservedIDs = 4096

// reservedIDs is a set of watch ids that forgets old ones, as some clients never cancel a compacted
// watch. The zero value is empty.
type reservedIDs struct{ recent, older map[int64]bool }

func (r *reservedIDs) has(id int64) bool { return r.recent[id] || r.older[id] }

func (r *reservedIDs) add(id int64) {
	if r.recent == nil {
		r.recent = make(map[int64]bool)
	}
	r.recent[id] = true
}

func (r *reservedIDs) release(id int64) {
	delete(r.recent, id)
	delete(r.older, id)
}

// trim drops the older ids once recent is full. It is called for each new watcher, not by add: one
// compaction may cancel any number of watchers, and each client cancel still needs a response.
func (r *reservedIDs) trim() {
	if len(r.recent) >= minReservedIDs {
		*r = reservedIDs{older: r.recent}
	}
}
