package watch

import (
	"github.com/detcd/detcd/internal/mark"
)

// backlog decides whether live watchers get one response per revision. Normally they do, like
// etcd's synced watchers: some clients read only the first event of a response. But each message
// costs the client time, and a slow client would lag until a compaction cancels its watches. It
// therefore gets many revisions per response until it has caught up, like etcd's victims.
type backlog struct {
	// responses counts single-revision responses since a step last emptied the live queue.
	responses int
	farBehind bool
}

var markFarBehind = mark.Rare("synced watchers lag so far that a response holds several revisions")

// update is called when new events arrive. A stream becomes far behind only then: a single burst,
// however large, does not show that the client is slow.
func (b *backlog) update(responsesMax int) {
	b.farBehind = b.responses >= responsesMax
	markFarBehind.HitIf(b.farBehind)
}

// perRevision reports whether c currently gets one response per revision.
func (b *backlog) perRevision(c *cohort) bool { return c.live && !b.farBehind }
