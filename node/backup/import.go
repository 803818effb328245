package backup

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strconv"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/pbfield"
)

// Import makes a state of what a file holds, of any version of etcd from 3.4 on. change, unless nil, is shown all but the keys before the state is made, and may change it: its members,
// or its revision and how far it is compacted. A state with authentication on needs a TokenKey.
func (f *File) Import(change func(*statemachine.Imported) error) (*statemachine.Machine, error) {
	with, err := f.Aside()
	if err != nil {
		return nil, err
	}
	if change != nil {
		if err := change(with); err != nil {
			return nil, err
		}
	}
	im, err := statemachine.NewImporter(*with)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err := f.Stored(statemachine.Revision{}, func(s statemachine.Stored) error {
		if err = im.Add(s); err != nil && !statemachine.Unwritable(err) {
			return fmt.Errorf("%w: bucket %s: %w", ErrDamaged, keyBucket, err)
		}
		return err
	}); err != nil {
		return nil, err
	}
	m, err := im.Build()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return m, nil
}

// Stored visits the versions and deletions from a revision on, in order. Their bytes are valid
// until visit returns. An error of visit ends that.
func (f *File) Stored(from statemachine.Revision, visit func(statemachine.Stored) error) error {
	first := append(binary.BigEndian.AppendUint64(nil, uint64(from.Main)), revisionSplit)
	first = binary.BigEndian.AppendUint64(first, uint64(from.Sub))
	return f.rowsFrom(keyBucket, first, func(key, value []byte) error {
		s, err := stored(key, value)
		// `etcdutl snapshot restore --bump-revision` leaves an empty row, for its revision alone.
		if err != nil || len(value) == 0 || s.Main >= 0 && s.Compare(from) < 0 {
			return err
		}
		return visit(s)
	})
}

// Bumped returns the revision of the last empty row, which Stored leaves out; 0: there is none.
func (f *File) Bumped() (revision int64, err error) {
	err = f.Rows(keyBucket, func(key, value []byte) error {
		r, _, err := readRevision(key)
		if len(value) == 0 {
			revision = r.Main
		}
		return err
	})
	return revision, err
}

// readRevision reads a key of the bucket "key".
func readRevision(key []byte) (r statemachine.Revision, deletion bool, err error) {
	deletion = len(key) == revisionBytes+1 && key[revisionBytes] == deletionMark
	if len(key) != revisionBytes && !deletion || key[8] != revisionSplit {
		return r, false, fmt.Errorf("%w: bucket %s: invalid revision %x",
			ErrDamaged, keyBucket, key)
	}
	return statemachine.Revision{Main: int64(binary.BigEndian.Uint64(key)), Sub: int64(binary.BigEndian.Uint64(key[9:]))}, deletion, nil
}

// stored reads a row of the bucket "key".
func stored(key, value []byte) (s statemachine.Stored, err error) {
	var deletion bool
	if s.Revision, deletion, err = readRevision(key); err != nil || len(value) == 0 {
		return s, err
	}
	if !deletion {
		s.KeyValue = value
	}
	r := pbfield.Read(value)
	for s.Key == nil && r.Next() {
		if r.Field == pbfield.Bytes|1 {
			s.Key = r.Bytes
		}
	}
	if r.Bad {
		return s, fmt.Errorf("%w: bucket %s: the key-value of revision %d.%d can't be read", ErrDamaged, keyBucket, s.Main, s.Sub)
	}
	return s, nil
}

// Aside reads all but the keys.
func (f *File) Aside() (*statemachine.Imported, error) {
	a := &aside{Imported: statemachine.Imported{Revision: 1, Compacted: -1}}
	last, err := f.Last(keyBucket)
	if err != nil {
		return nil, err
	}
	if last != nil {
		r, _, err := readRevision(last)
		if err != nil {
			return nil, err
		}
		a.Revision = max(1, r.Main)
	}
	for _, b := range []struct {
		name string
		row  func(key, value []byte) error
	}{
		{metaBucket, a.meta}, {clusterBucket, a.cluster}, {membersBucket, a.member}, {removedBucket, a.removed}, {alarmBucket, a.alarm},
		{leaseBucket, a.lease}, {authBucket, a.auth}, {usersBucket, a.user}, {rolesBucket, a.role},
	} {
		if err := f.Rows(b.name, func(key, value []byte) error {
			if err := b.row(key, value); err != nil {
				return fmt.Errorf("%w: bucket %s: row %q: %w", ErrDamaged, b.name, key, err)
			}
			return nil
		}); err != nil {
			return nil, err
		}
	}
	// Where the last changes were deletions and are compacted, no row has the revision any more.
	a.Revision = max(a.Revision, a.Compacted)
	return &a.Imported, nil
}

// aside takes rows of the small buckets. Those that it does not know belong to versions of etcd to come, or mean nothing here.
type aside struct{ statemachine.Imported }

func number(b []byte) (uint64, error) {
	if len(b) != 8 {
		return 0, fmt.Errorf("expected 8 bytes, found %d", len(b))
	}
	return binary.BigEndian.Uint64(b), nil
}

func (a *aside) meta(key, value []byte) (err error) {
	switch string(key) {
	case indexRow:
		a.Index, err = number(value)
	case termRow:
		a.Term, err = number(value)
	case scheduledRow, finishedRow:
		// What is scheduled counts for whoever reads, whether it is finished or not.
		var r statemachine.Revision
		r, _, err = readRevision(value)
		a.Compacted = max(a.Compacted, r.Main)
	case confStateRow:
		confState := new(raftpb.ConfState)
		if err := json.Unmarshal(value, confState); err != nil {
			return err
		}
		a.ConfState = encode(confState)
	}
	return err
}

func (a *aside) cluster(key, value []byte) error {
	switch string(key) {
	case versionRow:
		a.ClusterVersion = string(value)
	case downgradeRow:
		var d downgrade
		if err := json.Unmarshal(value, &d); err != nil {
			return err
		}
		if d.Enabled {
			a.Downgrade = statemachine.Downgrade{Enabled: true, Target: d.Target}
		}
	}
	return nil
}

func (a *aside) member(_, value []byte) error {
	var m member
	err := json.Unmarshal(value, &m)
	a.Members = append(a.Members, statemachine.MemberInfo{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, Learner: m.Learner})
	return err
}

func (a *aside) removed(key, _ []byte) error {
	id, err := strconv.ParseUint(string(key), 16, 64)
	a.Removed = append(a.Removed, id)
	return err
}

func (a *aside) alarm(key, _ []byte) error {
	one := new(pb.AlarmMember)
	a.Alarms = append(a.Alarms, one)
	return proto.Unmarshal(key, one)
}

func (a *aside) lease(key, value []byte) error {
	id, err := number(key)
	if err != nil {
		return err
	}
	fields := [4]uint64{}
	r := pbfield.Read(value)
	for r.Next() {
		if r.Bad = r.Field&pbfield.Int == 0; r.Bad {
			break
		}
		if field := r.Field - pbfield.Int; field < uint64(len(fields)) {
			fields[field] = uint64(r.Int)
		}
	}
	if r.Bad {
		return fmt.Errorf("invalid lease ID %x", value)
	}
	if fields[1] != id {
		return fmt.Errorf("mismatched lease ID %x", fields[1])
	}
	a.Leases = append(a.Leases, statemachine.Lease{ID: int64(id), TTL: int64(fields[2]), Remaining: int64(fields[3])})
	return nil
}

func (a *aside) auth(key, value []byte) (err error) {
	switch string(key) {
	case authEnabledRow:
		a.Auth.Enabled = len(value) == 1 && value[0] == 1
	case authRevisionRow:
		a.Auth.Revision, err = number(value)
	}
	return err
}

func (a *aside) user(_, value []byte) error {
	one := new(authpb.User)
	a.Auth.Users = append(a.Auth.Users, one)
	if err := proto.Unmarshal(value, one); err != nil {
		return err
	}
	if len(one.GetPassword()) == 0 && !one.GetOptions().GetNoPassword() {
		one.Password = []byte(auth.LockedHash) // etcd's password was changed to ""
	}
	return nil
}

func (a *aside) role(_, value []byte) error {
	one := new(authpb.Role)
	a.Auth.Roles = append(a.Auth.Roles, one)
	return proto.Unmarshal(value, one)
}
