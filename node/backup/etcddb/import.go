package etcddb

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
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/pbfield"
	"github.com/detcd/detcd/statemachine/store"
)

// Import builds a state from a file of etcd 3.4 or later. change, unless nil, first receives
// everything except the keys, and may modify it: for example the members, revision or compacted
// revision. If authentication is enabled, it must set a TokenKey.
func (f *File) Import(change func(*statemachine.Imported) error) (*statemachine.Machine, error) {
	metadata, err := f.Metadata()
	if err != nil {
		return nil, err
	}
	if change != nil {
		if err := change(metadata); err != nil {
			return nil, err
		}
	}
	im, err := statemachine.NewImporter(*metadata)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err := f.Stored(store.Revision{}, func(s statemachine.Stored) error {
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

// Stored visits the key versions and tombstones from a revision on, in order. Their bytes are valid
// until visit returns. It stops if visit fails.
func (f *File) Stored(from store.Revision, visit func(statemachine.Stored) error) error {
	first := append(binary.BigEndian.AppendUint64(nil, uint64(from.Main)), revisionSeparator)
	first = binary.BigEndian.AppendUint64(first, uint64(from.Sub))
	return f.rowsFrom(keyBucket, first, func(key, value []byte) error {
		s, err := decodeKeyRow(key, value)
		// `etcdutl snapshot restore --bump-revision` writes an empty row that only carries its
		// revision.
		if err != nil || len(value) == 0 || s.Main >= 0 && s.Compare(from) < 0 {
			return err
		}
		return visit(s)
	})
}

// BumpedRevision returns the revision of the last empty row, which Stored skips, or 0 if there is
// none. That of revisionRow does not count.
func (f *File) BumpedRevision() (revision int64, err error) {
	err = f.Rows(keyBucket, func(key, value []byte) error {
		r, tombstone, err := decodeRevision(key)
		if len(value) == 0 && !tombstone {
			revision = r.Main
		}
		return err
	})
	return revision, err
}

// decodeRevision decodes a key of the bucket "key".
func decodeRevision(key []byte) (r store.Revision, tombstone bool, err error) {
	tombstone = len(key) == revisionBytes+1 && key[revisionBytes] == tombstoneMark
	if len(key) != revisionBytes && !tombstone || key[8] != revisionSeparator {
		return r, false, fmt.Errorf("%w: bucket %s: invalid revision %x",
			ErrDamaged, keyBucket, key)
	}
	return store.Revision{Main: int64(binary.BigEndian.Uint64(key)), Sub: int64(binary.BigEndian.Uint64(key[9:]))}, tombstone, nil
}

// decodeKeyRow decodes a row of the bucket "key".
func decodeKeyRow(key, value []byte) (s statemachine.Stored, err error) {
	var tombstone bool
	s.Revision, tombstone, err = decodeRevision(key)
	if err != nil || len(value) == 0 {
		return s, err
	}
	if !tombstone {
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

// Metadata reads the metadata: everything except the keys.
func (f *File) Metadata() (*statemachine.Imported, error) {
	mr := &metadataReader{Imported: statemachine.Imported{Revision: 1, Compacted: -1}}
	last, err := f.Last(keyBucket)
	if err != nil {
		return nil, err
	}
	if last != nil {
		r, _, err := decodeRevision(last)
		if err != nil {
			return nil, err
		}
		mr.Revision = max(1, r.Main)
	}
	for _, b := range []struct {
		name string
		row  func(key, value []byte) error
	}{
		{metaBucket, mr.readMeta}, {clusterBucket, mr.readCluster}, {membersBucket, mr.readMember}, {removedBucket, mr.readRemoved}, {alarmBucket, mr.readAlarm},
		{leaseBucket, mr.readLease}, {authBucket, mr.readAuth}, {usersBucket, mr.readUser}, {rolesBucket, mr.readRole},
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
	// If the last changes were deletions and are compacted, no row has the current revision.
	mr.Revision = max(mr.Revision, mr.Compacted)
	return &mr.Imported, nil
}

// metadataReader decodes the rows of the small buckets. It ignores unknown rows, which are
// irrelevant or come from future etcd versions.
type metadataReader struct{ statemachine.Imported }

func decodeUint64(b []byte) (uint64, error) {
	if len(b) != 8 {
		return 0, fmt.Errorf("expected 8 bytes, found %d", len(b))
	}
	return binary.BigEndian.Uint64(b), nil
}

func (mr *metadataReader) readMeta(key, value []byte) (err error) {
	switch string(key) {
	case indexRow:
		mr.Index, err = decodeUint64(value)
	case termRow:
		mr.Term, err = decodeUint64(value)
	case scheduledRow, finishedRow:
		// A scheduled compaction applies to readers even before it has finished.
		var r store.Revision
		r, _, err = decodeRevision(value)
		mr.Compacted = max(mr.Compacted, r.Main)
	case gapsRow:
		mr.Gaps, err = decodeGaps(value)
	case confStateRow:
		confState := new(raftpb.ConfState)
		if err := json.Unmarshal(value, confState); err != nil {
			return err
		}
		mr.ConfState = encode(confState)
	}
	return err
}

func (mr *metadataReader) readCluster(key, value []byte) error {
	switch string(key) {
	case versionRow:
		mr.ClusterVersion = string(value)
	case downgradeRow:
		var d downgrade
		if err := json.Unmarshal(value, &d); err != nil {
			return err
		}
		if d.Enabled {
			mr.Downgrade = statemachine.Downgrade{Enabled: true, Target: d.Target}
		}
	}
	return nil
}

func (mr *metadataReader) readMember(_, value []byte) error {
	var m member
	err := json.Unmarshal(value, &m)
	mr.Members = append(mr.Members, logentry.MemberInfo{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, Learner: m.Learner})
	return err
}

func (mr *metadataReader) readRemoved(key, _ []byte) error {
	id, err := strconv.ParseUint(string(key), 16, 64)
	mr.Removed = append(mr.Removed, id)
	return err
}

func (mr *metadataReader) readAlarm(key, _ []byte) error {
	alarm := new(pb.AlarmMember)
	mr.Alarms = append(mr.Alarms, alarm)
	return proto.Unmarshal(key, alarm)
}

func (mr *metadataReader) readLease(key, value []byte) error {
	id, err := decodeUint64(key)
	if err != nil {
		return err
	}
	fields := [4]uint64{}
	r := pbfield.Read(value)
	for r.Next() {
		r.Bad = r.Field&pbfield.Int == 0
		if r.Bad {
			break
		}
		if field := r.Field - pbfield.Int; field < uint64(len(fields)) {
			fields[field] = uint64(r.Int)
		}
	}
	if r.Bad {
		return fmt.Errorf("invalid lease record %x", value)
	}
	if fields[1] != id {
		return fmt.Errorf("mismatched lease ID %x", fields[1])
	}
	mr.Leases = append(mr.Leases, logentry.Lease{ID: int64(id), TTL: int64(fields[2]), Remaining: int64(fields[3])})
	return nil
}

func (mr *metadataReader) readAuth(key, value []byte) (err error) {
	switch string(key) {
	case authEnabledRow:
		mr.Auth.Enabled = len(value) == 1 && value[0] == 1
	case authRevisionRow:
		mr.Auth.Revision, err = decodeUint64(value)
	}
	return err
}

func (mr *metadataReader) readUser(_, value []byte) error {
	user := new(authpb.User)
	mr.Auth.Users = append(mr.Auth.Users, user)
	if err := proto.Unmarshal(value, user); err != nil {
		return err
	}
	if len(user.GetPassword()) == 0 && !user.GetOptions().GetNoPassword() {
		user.Password = []byte(auth.LockedHash) // etcd's password was changed to ""
	}
	return nil
}

func (mr *metadataReader) readRole(_, value []byte) error {
	role := new(authpb.Role)
	mr.Auth.Roles = append(mr.Auth.Roles, role)
	return proto.Unmarshal(value, role)
}
