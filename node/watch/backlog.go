package watch

import "github.com/detcd/detcd/mark"

// backlog decides whether live watchers get one response for each revision. They do as a rule, like
// etcd's synced watchers: some clients look only at the first event of a response. But a client pays
// for each message, and one that can't keep up would fall behind until a compaction ends its
// watches. So it gets many revisions in a response until it has caught up, like etcd's victims.
type backlog struct {
	// responses counts those of single revisions since a step last left no live cohort waiting.
	responses int
	farBehind bool
}

var markFarBehind = mark.Rare("live watches are so far behind that a response has several revisions")

// update notes that new changes have come. Only then does a stream become far behind: one burst,
// however large, says nothing about the client.
func (b *backlog) update(responsesMax int) {
	b.farBehind = b.responses >= responsesMax
	markFarBehind.HitIf(b.farBehind)
}

// perRevision says whether a cohort gets one response for each revision now.
func (b *backlog) perRevision(c *cohort) bool { return c.live && !b.farBehind }
