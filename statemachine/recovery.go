package statemachine

import (
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

import "slices"

// RecoverAsNew makes the state the start of a new cluster with these members, for disaster
// recovery. It keeps all client data. It drops the old members and their sessions, as none of their
// proposals can reach the new cluster. confState is as for SetConfState.
func (m *Machine) RecoverAsNew(members []logentry.MemberInfo, confState []byte) {
	for _, s := range m.sessions.Rows() {
		m.sessions.Delete(s)
	}
	for _, row := range m.signingKeys.Rows() {
		m.signingKeys.Delete(row)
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
	m.departing, m.backup = nil, BackupProgress{} // the new cluster starts its own backup series
	// The old cluster may have aborted or completed its promotion since.
	if m.following.Phase.Promoting() {
		m.following.enter(logentry.Thawing)
	}
	m.SetConfState(confState)
}

// RaiseFormat raises the format version of a new cluster's state, whose members all read it.
func (m *Machine) RaiseFormat(to format.Version) {
	m.setFormat(max(m.format, to))
	m.changed = true
}

// Rebase sets the applied index and term, for a state that starts another Raft log.
func (m *Machine) Rebase(index, term uint64) {
	m.index = index
	m.term = term
	m.changed = true
}

// ResetClusterIdentity drops the rest of the old cluster's identity, for a new cluster with none of
// its members: alarms, cluster version, downgrade and shadow state. It also drops the secret
// that signed its tokens, and expires them, as the key of JWTs outlives the cluster.
func (m *Machine) ResetClusterIdentity() {
	for _, a := range m.alarms.Rows() {
		m.alarms.Delete(a)
	}
	if m.following.Phase.Follows() {
		m.endFollowing()
	}
	m.following = Following{}
	if m.auth.enabled {
		m.setTokenKey([]byte(RestoredTokenKey))
		m.auth.minRevision = m.bumpAuthRevision()
	}
	m.clusterVersion = ""
	m.downgrade = Downgrade{}
	m.changed = true
}

// SkipRevisions bumps the revision by n for a new cluster, and compacts everything before it. A
// client that remembers a lost revision then gets a compaction error, and starts over. Keys keep
// their revisions.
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
