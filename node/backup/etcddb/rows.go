package etcddb

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"

	"github.com/coreos/go-semver/semver"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/pbfield"
	"github.com/detcd/detcd/statemachine/store"
)

// The bucket and row names are those of etcd 3.7. Earlier versions have fewer, and ignore unknown
// ones.
const (
	alarmBucket   = "alarm"           // encoded AlarmMember: empty
	authBucket    = "auth"            // authEnabled: 0 or 1; authRevision: 8 bytes, big-endian
	rolesBucket   = "authRoles"       // name: authpb.Role
	usersBucket   = "authUsers"       // name: authpb.User
	clusterBucket = "cluster"         // clusterVersion: text; downgrade: JSON
	keyBucket     = "key"             // revision: mvccpb.KeyValue; a tombstone has only the key
	leaseBucket   = "lease"           // id, 8 bytes, big-endian: leasepb.Lease
	membersBucket = "members"         // id in hexadecimal: JSON
	removedBucket = "members_removed" // id in hexadecimal: "removed"
	metaBucket    = "meta"            // see metaRows

	authEnabledRow    = "authEnabled"
	authRevisionRow   = "authRevision"
	versionRow        = "clusterVersion"
	downgradeRow      = "downgrade"
	indexRow          = "consistent_index"
	termRow           = "term"
	confStateRow      = "confState"
	scheduledRow      = "scheduledCompactRev"
	finishedRow       = "finishedCompactRev"
	storageRow        = "storageVersion"
	removedMember     = "removed"
	revisionBytes     = 17 // main, '_', sub
	revisionSeparator = '_'
	tombstoneMark     = 't'
	oldestWithSchema  = "3.6.0" // the oldest etcd version that writes storageVersion
)

// row is a key-value pair in a bucket.
type row struct{ key, value []byte }

// rowIterator yields a bucket's rows in key order. A row is valid until the next call.
type rowIterator interface {
	next() (row, bool)
	rewind()
}

// bucket is a named bbolt bucket, generated from a view.
type bucket struct {
	name string
	rows rowIterator
}

// bucketsOf returns the buckets of a view, sorted by name.
func bucketsOf(v *statemachine.View) []bucket {
	return []bucket{
		{alarmBucket, alarmRows(v)},
		{authBucket, authRows(v)},
		{rolesBucket, roleRows(v)},
		{usersBucket, userRows(v)},
		// Omit the cluster version and downgrade target: etcd refuses to start if they conflict
		// with its own version. A restored cluster decides its version again.
		{clusterBucket, new(rowList)},
		{keyBucket, newKeyRows(v)},
		{leaseBucket, &leaseRows{view: v}},
		{membersBucket, memberRows(v)},
		{removedBucket, removedRows(v)},
		{metaBucket, metaRows(v)},
	}
}

// rowList is an in-memory rowIterator for small buckets.
type rowList struct {
	rows []row
	pos  int
}

func (l *rowList) next() (row, bool) {
	if l.pos == len(l.rows) {
		return row{}, false
	}
	l.pos++
	return l.rows[l.pos-1], true
}

func (l *rowList) rewind() { l.pos = 0 }

func (l *rowList) add(key string, value []byte) { l.rows = append(l.rows, row{[]byte(key), value}) }

func (l *rowList) sorted() *rowList {
	slices.SortFunc(l.rows, func(a, b row) int { return bytes.Compare(a.key, b.key) })
	return l
}

// encode marshals a locally built message, which cannot fail.
func encode(m proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic(fmt.Sprintf("backup: encode %T: %v", m, err))
	}
	return b
}

// encodeJSON marshals a locally built value, which cannot fail.
func encodeJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("backup: encode %T: %v", v, err))
	}
	return b
}

func alarmRows(v *statemachine.View) rowIterator {
	l := new(rowList)
	for _, a := range v.Alarms() {
		l.add(string(encode(a)), nil)
	}
	return l.sorted()
}

func authRows(v *statemachine.View) rowIterator {
	l := new(rowList)
	authEnabled, revision := v.Auth()
	enabled := []byte{0}
	if authEnabled {
		enabled[0] = 1
	}
	l.add(authEnabledRow, enabled)
	l.add(authRevisionRow, binary.BigEndian.AppendUint64(nil, revision))
	return l
}

func roleRows(v *statemachine.View) rowIterator {
	l := new(rowList)
	for _, name := range v.Roles() {
		permissions, _ := v.RolePermissions(name)
		l.add(name, encode(&authpb.Role{Name: []byte(name), KeyPermission: permissions}))
	}
	return l
}

func userRows(v *statemachine.View) rowIterator {
	l := new(rowList)
	for _, name := range v.Users() {
		hash, _ := v.PasswordHash(name)
		roles, _ := v.UserRoles(name)
		l.add(name, encode(&authpb.User{
			Name: []byte(name), Password: hash, Roles: roles, Options: &authpb.UserAddOptions{NoPassword: len(hash) == 0},
		}))
	}
	return l
}

// downgrade is etcd's stored form of a downgrade.
type downgrade struct {
	Target  string `json:"target-version"`
	Enabled bool   `json:"enabled"`
}

// member is etcd's stored form of a member.
type member struct {
	ID         uint64   `json:"id"`
	PeerURLs   []string `json:"peerURLs"`
	Learner    bool     `json:"isLearner,omitempty"`
	Name       string   `json:"name,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
}

func memberRows(v *statemachine.View) rowIterator {
	l := new(rowList)
	for _, m := range v.Members() {
		l.add(fmt.Sprintf("%x", m.ID), encodeJSON(member{m.ID, m.PeerURLs, m.Learner, m.Name, m.ClientURLs}))
	}
	return l.sorted()
}

func removedRows(v *statemachine.View) rowIterator {
	l := new(rowList)
	for _, id := range v.RemovedMembers() {
		l.add(fmt.Sprintf("%x", id), []byte(removedMember))
	}
	return l.sorted()
}

// metaRows returns the applied index and term, the Raft configuration, the compacted revision and
// the storage version.
func metaRows(v *statemachine.View) rowIterator {
	l := new(rowList)
	index, term := v.Applied()
	l.add(indexRow, binary.BigEndian.AppendUint64(nil, index))
	l.add(termRow, binary.BigEndian.AppendUint64(nil, term))
	confState := new(raftpb.ConfState)
	if err := proto.Unmarshal(v.ConfState(), confState); err != nil {
		panic(fmt.Sprintf("backup: decode the view's ConfState: %v", err))
	}
	l.add(confStateRow, encodeJSON(confState))
	if compacted := v.CompactRevision(); compacted >= 0 {
		revision := appendRevision(nil, store.Revision{Main: compacted})
		l.add(scheduledRow, revision)
		l.add(finishedRow, revision)
	}
	if gaps := v.Gaps(); len(gaps) > 0 {
		l.add(gapsRow, encodeGaps(gaps))
	}
	// etcd 3.7 has the schema of 3.6, which refuses a higher number. 3.4 and 3.5 ignore the row.
	l.add(storageRow, []byte(oldestWithSchema))
	return l.sorted()
}

// StorageVersion returns the version that a Snapshot response reports. As in etcd, it is the
// cluster version, and empty before 3.6. The file itself always records 3.6.0.
func StorageVersion(v *statemachine.View) string {
	version, err := semver.NewVersion(v.ClusterVersion())
	if err != nil || version.LessThan(*semver.New(oldestWithSchema)) {
		return ""
	}
	return (&semver.Version{Major: version.Major, Minor: version.Minor}).String()
}

// appendRevision appends a revision as a key of the bucket "key".
func appendRevision(b []byte, r store.Revision) []byte {
	b = append(binary.BigEndian.AppendUint64(b, uint64(r.Main)), revisionSeparator)
	return binary.BigEndian.AppendUint64(b, uint64(r.Sub))
}

// keyRows iterates over the versions of all keys, by revision.
type keyRows struct {
	cursor     *statemachine.StoredCursor
	key, value []byte
	err        error // set if an unreadable value ended the iteration
	view       *statemachine.View
	ended      bool // the cursor has reached its end
}

func newKeyRows(v *statemachine.View) *keyRows {
	k := &keyRows{cursor: v.Stored(), view: v}
	k.cursor.OnlySizes = true
	return k
}

// rewind ends the first pass, which needs only sizes.
func (k *keyRows) rewind() {
	k.cursor.Rewind()
	k.ended = false
	k.cursor.OnlySizes = false
}

func (k *keyRows) next() (row, bool) {
	s, ok, err := k.cursor.Next()
	k.err = err
	if !ok && err == nil && !k.ended {
		k.ended = true
		return revisionRow(k.view)
	}
	if !ok || err != nil {
		return row{}, false
	}
	k.key = appendRevision(mark.Recycle(k.key), s.Revision)
	if s.KeyValue != nil {
		return row{k.key, s.KeyValue}, true
	}
	k.key = append(k.key, tombstoneMark)
	k.value = pbfield.AppendBytes(mark.Recycle(k.value), 1, s.Key)
	return row{k.key, k.value}, true
}

// leaseRows iterates over the leases, ordered by id as an unsigned number.
type leaseRows struct {
	view       *statemachine.View
	batch      []logentry.Lease
	pos        int
	lastID     uint64
	started    bool
	key, value []byte
}

// leaseBatchSize is how many leases are loaded at a time.
var leaseBatchSize = mark.NewThreshold("backup.leaseBatchSize", 1, 1024)

func (l *leaseRows) rewind() { *l = leaseRows{view: l.view, batch: l.batch[:0]} }

func (l *leaseRows) next() (row, bool) {
	if l.pos == len(l.batch) && !l.loadBatch() {
		return row{}, false
	}
	lease := l.batch[l.pos]
	l.pos++
	// A shadow's lease whose TTL is not known yet would expire right after a restore.
	if lease.TTL == 0 && l.view.Following().Phase.Follows() {
		lease.TTL = statemachine.UnknownTTL
	}
	l.lastID = uint64(lease.ID)
	l.started = true
	l.key = binary.BigEndian.AppendUint64(mark.Recycle(l.key), uint64(lease.ID))
	l.value = mark.Recycle(l.value)
	for i, n := range []int64{lease.ID, lease.TTL, lease.Remaining} {
		l.value = pbfield.AppendInt(l.value, byte(i+1), n)
	}
	return row{l.key, l.value}, true
}

// loadBatch loads the next leases, and reports whether there are any.
func (l *leaseRows) loadBatch() bool {
	l.batch = l.batch[:0]
	l.pos = 0
	from, to := int64(0), int64(math.MaxInt64) // negative ids come last
	if l.started {
		if l.lastID == math.MaxUint64 {
			return false
		}
		from = int64(l.lastID + 1)
	}
	for {
		if from < 0 {
			to = -1
		}
		l.view.LeasesFrom(from, func(lease logentry.Lease) bool {
			if lease.ID > to {
				return false
			}
			l.batch = append(l.batch, lease)
			return len(l.batch) < leaseBatchSize.Get()
		})
		if len(l.batch) > 0 || from < 0 {
			return len(l.batch) > 0
		}
		from = math.MinInt64
	}
}
