package offline

import (
	"slices"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/recovery"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// This file has the offline steps of --recover. One member, the founder, writes the new cluster's
// data, and is its only voter. The others are pending voters without disks, as after `member add`.

// Survey describes a member's data for its peers. It returns nil if the member has no entry.
func (d *Data) Survey() (*recovery.Data, error) {
	held, err := d.Read(false, Others{})
	if err != nil {
		return nil, err
	}
	defer held.Close()
	if held.Corrupt != nil || held.Index == 0 {
		return nil, held.Corrupt
	}
	found := &recovery.Data{Terms: held.terms, Committed: held.Committed, Revision: held.Revision,
		Restored: held.restored, Series: held.State.BackupProgress().History}
	for _, m := range held.Members {
		if m.Votes() {
			found.Voters = append(found.Voters, core.Peer{Name: m.Name, PeerURLs: m.PeerURLs})
		}
	}
	found.History, err = d.historyID()
	return found, err
}

// termsOf returns recovery.Data.Terms.
func termsOf(log *wal.Recovered) []wal.LogEnd {
	terms := []wal.LogEnd{{}}
	if s := log.Snapshot; s != nil {
		terms[0] = wal.LogEnd{Index: s.Index, Term: s.Term}
	}
	for i, e := range log.Entries {
		if i+1 == len(log.Entries) || log.Entries[i+1].GetTerm() != e.GetTerm() {
			terms = append(terms, wal.LogEnd{Index: e.GetIndex(), Term: e.GetTerm()})
		}
	}
	return terms
}

// Founding lists the members of a recovered cluster.
type Founding struct {
	Founder core.Peer
	Joining []core.Peer
}

// install makes a state the start of the cluster, whose founder has config's ids.
func (f *Founding) install(m *statemachine.Machine, config *core.Config) {
	members := []logentry.MemberInfo{{ID: uint64(config.ID), Name: f.Founder.Name,
		PeerURLs: f.Founder.PeerURLs, Disk: uint64(membership.NewDiskID(config))}}
	for _, p := range f.Joining {
		members = append(members, logentry.MemberInfo{ID: uint64(p.ID), PeerURLs: p.PeerURLs,
			Pending: true, Vacant: true})
	}
	// No leader would raise the format before a lost machine is back, and a restored token key
	// keeps clients out until then.
	if holdsOlderFormat(m) || m.Following().Phase.Follows() {
		m.RaiseFormat(format.Floor)
	} else {
		m.RaiseFormat(min(format.SigningKeys, format.Newest))
	}
	confState := core.ConfStateOf(members)
	slices.Sort(confState.Learners)
	m.RecoverAsNew(members, core.EncodeConfState(confState))
}

// BuildState builds a backup's state with the given hooks.
type BuildState func(RestoreHooks) (*statemachine.Machine, error)

// Restore writes the founder's data from a backup to the empty disks of to. config has the new ids.
func (f *Founding) Restore(
	config core.Config, to node.Ports, build BuildState, revisions Revisions,
) error {
	config.RunID = config.ClusterID // the only random input
	alone := NewCluster{ID: config.ClusterID, Members: []core.Peer{f.Founder}}
	restore := func(o store.External) (*statemachine.Machine, error) {
		m, err := build(alone.RestoreHooks(o))
		if err == nil {
			revisions.ScheduleGap(m)
			f.install(m, &config)
		}
		return m, err
	}
	// With a later term than a restored one, the member waits for no other.
	if err := writeInitialData(config, to, termGap, restore); err != nil {
		return err
	}
	return beginHistory(&config, to, format.Floor)
}
