package node

import "github.com/detcd/detcd/mark"

var markTidied = mark.New("a member gives back what it can spare")

// Tidy has the member give back what it can spare, as somebody asks for a defragmentation. Nothing is fragmented, so nobody waits: it goes on beside other work.
//
//   - A new snapshot takes the place of the old one, which may hold much that was deleted or compacted since.
//   - The log before it goes, but for what followers lack that are being brought level. One that misses something afterwards may need a snapshot.
//   - Memory that is not in use goes back to the system.
func (m *Member) Tidy() {
	if m.env.Err() != nil || m.log.Closing() || m.bootstrap != nil {
		return
	}
	markTidied.Hit()
	m.storage.Defragment()
	if m.ports.FreeMemory != nil {
		m.ports.FreeMemory()
	}
}
