package statemachine

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// Imported is the state of another implementation, except for the keys, which Importer.Add adds.
type Imported struct {
	// Index and Term identify the last applied entry.
	Index, Term uint64
	// Revision is the current revision, and Compacted the oldest readable one, or -1.
	Revision, Compacted int64
	Gaps                mvcc.Gaps
	ClusterVersion      string
	Downgrade           Downgrade
	ConfState           []byte // as for SetConfState
	Members             []logentry.MemberInfo
	Removed             []logentry.MemberID
	Alarms              []*pb.AlarmMember
	Leases              []logentry.Lease
	Auth                logentry.ImportedAuth
	// External configures the machine's external values.
	External store.External
}

// Importer builds a machine from an imported state. It adds versions up to the compact revision
// like all others, and compacts as it goes. So it takes no more memory than the machine.
type Importer struct {
	builder *Builder
	state   Imported
	last    store.Revision
	// uncompacted counts the changes since the last compaction.
	uncompacted int
}

// importCompactInterval is the number of changes between an Importer's compactions.
const importCompactInterval = 4096

// NewImporter returns an importer, or an error if the state is inconsistent.
func NewImporter(state Imported) (*Importer, error) {
	if state.Compacted > max(state.Revision, 1) {
		return nil, fmt.Errorf("invalid revision %d with compact revision %d", state.Revision, state.Compacted)
	}
	im := &Importer{builder: NewBuilderWith(state.External), state: state}
	h := head{
		format: format.Oldest, index: state.Index, term: state.Term,
		confState: slices.Clone(state.ConfState), clusterVersion: state.ClusterVersion, downgrade: state.Downgrade, auth: authHead{revision: 1},
	}
	if state.Auth.Enabled && len(state.Auth.TokenKey) == 0 {
		return nil, errors.New("authentication is enabled, but there is no token signing key")
	}
	if a := state.Auth; a.Enabled || len(a.Users)+len(a.Roles) > 0 || a.Revision > 1 {
		h.format = format.Users
		h.auth = authHead{enabled: a.Enabled, revision: max(a.Revision, 1), minRevision: max(a.Revision, 1)}
		if a.Enabled {
			h.auth.tokenKey = slices.Clone(a.TokenKey)
		}
	}
	header := &stateHeader{head: &h, rev: max(state.Revision, 1), compacted: -1}
	if format.Newest >= format.Gaps {
		header.gaps = state.Gaps.After(state.Compacted)
	}
	if len(header.gaps) > 0 {
		h.format = format.Gaps
	}
	return im, im.builder.Add(Item{kind: headItem, head: header})
}

// Add adds a copy of the next version or tombstone, in revision order. The input may include
// versions that an unfinished compaction left behind. After an error the importer is unusable.
func (im *Importer) Add(s Stored) error {
	if s.Compare(im.last) <= 0 {
		return fmt.Errorf("revision %d.%d is out of order", s.Main, s.Sub)
	}
	c, err := s.change()
	if err != nil {
		return err
	}
	if s.Main > im.last.Main && (s.Main >= im.state.Compacted || im.uncompacted >= importCompactInterval) {
		im.compact(min(s.Main, im.state.Compacted))
	}
	im.last = s.Revision
	if s.KeyValue == nil && s.Main < im.state.Compacted {
		if im.builder.m.keys.Current(s.Key) == nil {
			return nil // a compaction has removed the deleted version, but not yet the tombstone
		}
	}
	im.uncompacted++
	return im.builder.Add(Item{kind: eventItem, change: c})
}

// Unwritable reports whether an Importer's error came from External.Write or External.Fits, and not
// from invalid input.
func Unwritable(err error) bool { return errors.As(err, new(*store.WriteError)) }

// change validates s and converts it. The result shares its bytes.
func (s *Stored) change() (store.Change, error) {
	if s.Sub < 0 || s.Sub >= store.MaxSubs || s.Main < 1 {
		return store.Change{}, fmt.Errorf("invalid revision %d.%d", s.Main, s.Sub)
	}
	if s.KeyValue == nil {
		if len(s.Key) == 0 {
			return store.Change{}, fmt.Errorf("revision %d.%d is a tombstone without a key",
				s.Main, s.Sub)
		}
		f := store.KeyValue{Key: s.Key, Mod: s.Main}
		return store.Change{KV: f.Append(nil), Sub: int32(s.Sub)}, nil
	}
	f, err := store.CheckKeyValue(s.KeyValue)
	if err != nil {
		return store.Change{}, fmt.Errorf("revision %d.%d: %w", s.Main, s.Sub, err)
	}
	if f.Mod != s.Main || f.Number == 0 || f.Create == 0 {
		return store.Change{}, fmt.Errorf("revision %d.%d has an inconsistent key-value: "+
			"revision %d, version %d, create revision %d", s.Main, s.Sub, f.Mod, f.Number, f.Create)
	}
	return store.Change{KV: s.KeyValue, Sub: int32(s.Sub)}, nil
}

// compact compacts to a revision, if that is possible and not done yet.
func (im *Importer) compact(revision int64) {
	m := im.builder.m
	if revision <= m.CompactRevision() || revision > m.Revision() {
		return
	}
	m.compactTo(revision)
	m.removeCompacted()
	im.uncompacted = 0
}

// Build returns the machine, with a view published.
func (im *Importer) Build() (*Machine, error) {
	im.compact(im.state.Compacted)
	if im.last.Main > im.state.Revision {
		return nil, fmt.Errorf("the last change is at revision %d, but the state is at revision %d", im.last.Main, im.state.Revision)
	}
	m := im.builder.m
	for _, l := range im.state.Leases {
		if l.ID == 0 || m.leases.Has(l) {
			return nil, fmt.Errorf("invalid or duplicate lease %x", l.ID)
		}
		m.leases.Put(l)
	}
	for _, o := range im.state.Members {
		m.members.Put(o)
	}
	for _, id := range im.state.Removed {
		m.removed.Put(id)
	}
	for _, a := range im.state.Alarms {
		m.alarms.Put(alarm{kind: a.GetAlarm(), member: a.GetMemberID()})
	}
	if err := im.addAuth(m); err != nil {
		return nil, err
	}
	m.changed = true
	return im.builder.Build()
}

func (im *Importer) addAuth(m *Machine) error {
	users, roles, err := authRows(&im.state.Auth, m.auth.revision)
	m.users.Replace(users)
	m.roles.Replace(roles)
	return err
}

// authRows converts imported users and roles. The users are created at the given auth revision.
func authRows(a *logentry.ImportedAuth, revision uint64) (users []user, roles []role, _ error) {
	hasRoot := false
	for _, u := range a.Users {
		row := user{name: string(u.GetName()), roles: slices.Sorted(slices.Values(u.GetRoles())),
			minRevision: revision}
		if !u.GetOptions().GetNoPassword() {
			row.hash = slices.Clone(u.GetPassword())
		}
		hasRoot = hasRoot || row.name == RootName && slices.Contains(row.roles, RootName)
		users = append(users, row)
	}
	for _, r := range a.Roles {
		name := string(r.GetName())
		var permissions []permission
		for _, p := range r.GetKeyPermission() {
			if _, known := authpb.Permission_Type_name[int32(p.GetPermType())]; !known {
				return nil, nil, errors.New("role " + name + " has an unknown permission type")
			}
			permissions = append(permissions, permission{kind: p.GetPermType(), key: string(p.GetKey()), end: string(p.GetRangeEnd())})
		}
		slices.SortFunc(permissions, permission.compare)
		roles = append(roles, newRole(name, permissions))
	}
	if a.Enabled && !hasRoot {
		return nil, nil, errors.New("authentication is enabled, but there is no user root with " +
			"the role root")
	}
	return users, roles, nil
}

// Followed converts s to a change for a shadow. It copies the bytes.
func (s *Stored) Followed() (logentry.Followed, error) {
	c, err := s.change()
	if err != nil {
		return logentry.Followed{}, err
	}
	return logentry.Followed{KeyValue: store.ReadKeyValue(slices.Clone(c.KV)), Sub: s.Sub}, nil
}
