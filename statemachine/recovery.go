package statemachine

import "slices"

// Refound makes the state the beginning of a new cluster with these members, where the old one is lost for good. Keys, leases and all else that clients have stored stay. What is
// forgotten is who belonged to the old cluster, and which batches its members have proposed: nothing of theirs ever comes to the new one. confState is SetConfState's.
func (m *Machine) Refound(members []MemberInfo, confState []byte) {
	for _, s := range m.sessions.Rows() {
		m.sessions.Delete(s)
	}
	for _, id := range m.removed.Rows() {
		m.removed.Delete(id)
	}
	for _, o := range m.members.Rows() {
		m.members.Delete(o)
	}
	for _, o := range members {
		o.PeerURLs, o.ClientURLs = slices.Clone(o.PeerURLs), slices.Clone(o.ClientURLs)
		m.members.Put(o)
	}
	m.departing, m.shipping = nil, Shipping{} // its backups are another history
	// The old cluster may have called its promotion off since, or carried it through.
	if m.following.Phase.Promoting() {
		m.following.enter(Thawing)
	}
	m.SetConfState(confState)
}

// Rebase makes the state that of another entry, as it becomes the beginning of another log.
func (m *Machine) Rebase(index, term uint64) {
	m.index, m.term = index, term
	m.changed = true
}

// Disown forgets what else belongs to the old cluster, where none of its members is in the new one:
// its alarms, the version that it had agreed on, whom it followed, and its key for tokens. tokenKey
// takes the place of that key, if authentication is on.
func (m *Machine) Disown(tokenKey []byte) {
	for _, a := range m.alarms.Rows() {
		m.alarms.Delete(a)
	}
	if m.following.Phase.Follows() {
		m.endFollowing()
	}
	m.following = Following{}
	if m.auth.enabled {
		m.auth.tokenKey = tokenKey
	}
	m.clusterVersion, m.downgrade, m.changed = "", Downgrade{}, true
}

// SkipRevisions has the state go on that many revisions later, as the beginning of a new cluster. All before is compacted. So clients that remember revisions of what came after this state find none of
// them again, and are told to start over. Keys keep the revisions that they have.
func (m *Machine) SkipRevisions(n int64) {
	if n <= 0 {
		return
	}
	if m.following.Phase.Follows() {
		m.stopFollowing("its revision was bumped, and is not the source's any more")
	}
	m.keys.AdvanceTo(m.Revision() + n)
	m.compactTo(m.Revision())
}
