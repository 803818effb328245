package backup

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

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/pbfield"
)

// The buckets, and the names of single rows in them, are etcd's: those of 3.7. Earlier versions have fewer. They pass over what they don't know.
const (
	alarmBucket   = "alarm"           // the encoded AlarmMember: nothing
	authBucket    = "auth"            // authEnabled: 0 or 1; authRevision: 8 bytes, big-endian
	rolesBucket   = "authRoles"       // name: authpb.Role
	usersBucket   = "authUsers"       // name: authpb.User
	clusterBucket = "cluster"         // clusterVersion: text; downgrade: JSON
	keyBucket     = "key"             // revision: mvccpb.KeyValue, of a deletion with the key only
	leaseBucket   = "lease"           // id, 8 bytes, big-endian: leasepb.Lease
	membersBucket = "members"         // id in hexadecimal: JSON
	removedBucket = "members_removed" // id in hexadecimal: "removed"
	metaBucket    = "meta"            // see metaRows

	authEnabledRow   = "authEnabled"
	authRevisionRow  = "authRevision"
	versionRow       = "clusterVersion"
	downgradeRow     = "downgrade"
	indexRow         = "consistent_index"
	termRow          = "term"
	confStateRow     = "confState"
	scheduledRow     = "scheduledCompactRev"
	finishedRow      = "finishedCompactRev"
	storageRow       = "storageVersion"
	removedMember    = "removed"
	revisionBytes    = 17 // main, '_', sub
	revisionSplit    = '_'
	deletionMark     = 't'
	oldestWithSchema = "3.6.0" // the oldest version of etcd that writes storageVersion
)

// row is a key of a bucket with its value.
type row struct{ key, value []byte }

// rows are those of a bucket in the order of keys. What next returns is valid until the following call.
type rows interface {
	next() (row, bool)
	rewind()
}

// bucket is a bucket of a view.
type bucket struct {
	name string
	rows rows
}

// bucketsOf lists the buckets of a view by name.
func bucketsOf(v *statemachine.View) []bucket {
	return []bucket{
		{alarmBucket, alarmRows(v)},
		{authBucket, authRows(v)},
		{rolesBucket, roleRows(v)},
		{usersBucket, userRows(v)},
		// No cluster version and no downgrade target: etcd refuses to start if they do not fit its
		// own version. A restored cluster decides its version anew.
		{clusterBucket, new(list)},
		{keyBucket, newKeyRows(v)},
		{leaseBucket, &leaseRows{view: v}},
		{membersBucket, memberRows(v)},
		{removedBucket, removedRows(v)},
		{metaBucket, metaRows(v)},
	}
}

// list are rows that are few.
type list struct {
	all []row
	at  int
}

func (l *list) next() (row, bool) {
	if l.at == len(l.all) {
		return row{}, false
	}
	l.at++
	return l.all[l.at-1], true
}

func (l *list) rewind() { l.at = 0 }

func (l *list) add(key string, value []byte) { l.all = append(l.all, row{[]byte(key), value}) }

func (l *list) sorted() *list {
	slices.SortFunc(l.all, func(a, b row) int { return bytes.Compare(a.key, b.key) })
	return l
}

// encode encodes a message that was made here, which can't fail.
func encode(m proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic(fmt.Sprintf("backup: encode %T: %v", m, err))
	}
	return b
}

// encodeJSON encodes a value that was made here, which can't fail.
func encodeJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("backup: encode %T: %v", v, err))
	}
	return b
}

func alarmRows(v *statemachine.View) rows {
	l := new(list)
	for _, a := range v.Alarms() {
		l.add(string(encode(a)), nil)
	}
	return l.sorted()
}

func authRows(v *statemachine.View) rows {
	l := new(list)
	on, revision := v.Auth()
	enabled := []byte{0}
	if on {
		enabled[0] = 1
	}
	l.add(authEnabledRow, enabled)
	l.add(authRevisionRow, binary.BigEndian.AppendUint64(nil, revision))
	return l
}

func roleRows(v *statemachine.View) rows {
	l := new(list)
	for _, name := range v.Roles() {
		permissions, _ := v.RolePermissions(name)
		l.add(name, encode(&authpb.Role{Name: []byte(name), KeyPermission: permissions}))
	}
	return l
}

func userRows(v *statemachine.View) rows {
	l := new(list)
	for _, name := range v.Users() {
		hash, _ := v.PasswordHash(name)
		roles, _ := v.UserRoles(name)
		l.add(name, encode(&authpb.User{
			Name: []byte(name), Password: hash, Roles: roles, Options: &authpb.UserAddOptions{NoPassword: len(hash) == 0},
		}))
	}
	return l
}

// downgrade is a downgrade as etcd keeps it.
type downgrade struct {
	Target  string `json:"target-version"`
	Enabled bool   `json:"enabled"`
}

// member is a member as etcd keeps it.
type member struct {
	ID         uint64   `json:"id"`
	PeerURLs   []string `json:"peerURLs"`
	Learner    bool     `json:"isLearner,omitempty"`
	Name       string   `json:"name,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
}

func memberRows(v *statemachine.View) rows {
	l := new(list)
	for _, m := range v.Members() {
		l.add(fmt.Sprintf("%x", m.ID), encodeJSON(member{m.ID, m.PeerURLs, m.Learner, m.Name, m.ClientURLs}))
	}
	return l.sorted()
}

func removedRows(v *statemachine.View) rows {
	l := new(list)
	for _, id := range v.RemovedMembers() {
		l.add(fmt.Sprintf("%x", id), []byte(removedMember))
	}
	return l.sorted()
}

// metaRows are about the state as a whole: the entry that it is as of, raft's members, up to which revision it was compacted, and the version of etcd that has these buckets.
func metaRows(v *statemachine.View) rows {
	l := new(list)
	index, term := v.Applied()
	l.add(indexRow, binary.BigEndian.AppendUint64(nil, index))
	l.add(termRow, binary.BigEndian.AppendUint64(nil, term))
	confState := new(raftpb.ConfState)
	if err := proto.Unmarshal(v.ConfState(), confState); err != nil {
		panic(fmt.Sprintf("backup: the state's own configuration can't be read: %v", err))
	}
	l.add(confStateRow, encodeJSON(confState))
	if compacted := v.CompactRevision(); compacted >= 0 {
		at := appendRevision(nil, statemachine.Revision{Main: compacted})
		l.add(scheduledRow, at)
		l.add(finishedRow, at)
	}
	// etcd 3.7 has the schema of 3.6, which refuses a higher number. 3.4 and 3.5 ignore the row.
	l.add(storageRow, []byte(oldestWithSchema))
	return l.sorted()
}

// StorageVersion is the version that a Snapshot response reports. It is the cluster's, and empty
// before 3.6, as with etcd. The file itself always says 3.6.0.
func StorageVersion(v *statemachine.View) string {
	version, err := semver.NewVersion(v.ClusterVersion())
	if err != nil || version.LessThan(*semver.New(oldestWithSchema)) {
		return ""
	}
	return (&semver.Version{Major: version.Major, Minor: version.Minor}).String()
}

// appendRevision appends a revision as a key of the bucket "key".
func appendRevision(b []byte, r statemachine.Revision) []byte {
	b = append(binary.BigEndian.AppendUint64(b, uint64(r.Main)), revisionSplit)
	return binary.BigEndian.AppendUint64(b, uint64(r.Sub))
}

// keyRows are the versions of all keys, by revision.
type keyRows struct {
	cursor     *statemachine.StoredCursor
	key, value []byte
	err        error // of a value that can't be read: there are no more rows then
}

func newKeyRows(v *statemachine.View) *keyRows {
	k := &keyRows{cursor: v.Stored()}
	k.cursor.OnlySizes = true
	return k
}

// rewind ends the first visit, which needed only sizes.
func (k *keyRows) rewind() {
	k.cursor.Rewind()
	k.cursor.OnlySizes = false
}

func (k *keyRows) next() (row, bool) {
	s, ok, err := k.cursor.Next()
	if !ok || err != nil {
		k.err = err
		return row{}, false
	}
	k.key = appendRevision(k.key[:0], s.Revision)
	if s.KeyValue != nil {
		return row{k.key, s.KeyValue}, true
	}
	k.key = append(k.key, deletionMark)
	k.value = pbfield.AppendBytes(k.value[:0], 1, s.Key)
	return row{k.key, k.value}, true
}

// leaseRows are the leases. Their ids count as numbers without a sign here.
type leaseRows struct {
	view       *statemachine.View
	known      []statemachine.Lease
	at         int
	last       uint64
	begun      bool
	key, value []byte
}

// leasesAtOnce is how many leases are looked up at a time.
const leasesAtOnce = 1024

func (l *leaseRows) rewind() { *l = leaseRows{view: l.view, known: l.known[:0]} }

func (l *leaseRows) next() (row, bool) {
	if l.at == len(l.known) && !l.look() {
		return row{}, false
	}
	one := l.known[l.at]
	l.at++
	if one.TTL == 0 && l.view.Following().Phase.Follows() { // a restore would end it at once
		one.TTL = statemachine.UnknownTTL
	}
	l.last, l.begun = uint64(one.ID), true
	l.key = binary.BigEndian.AppendUint64(l.key[:0], uint64(one.ID))
	l.value = l.value[:0]
	for i, n := range []int64{one.ID, one.TTL, one.Remaining} {
		l.value = pbfield.AppendInt(l.value, byte(i+1), n)
	}
	return row{l.key, l.value}, true
}

// look finds the next leases.
func (l *leaseRows) look() bool {
	l.known, l.at = l.known[:0], 0
	from, to := int64(0), int64(math.MaxInt64) // those with a sign come last
	if l.begun {
		if l.last == math.MaxUint64 {
			return false
		}
		from = int64(l.last + 1)
	}
	for {
		if from < 0 {
			to = -1
		}
		l.view.LeasesFrom(from, func(one statemachine.Lease) bool {
			if one.ID > to {
				return false
			}
			l.known = append(l.known, one)
			return len(l.known) < leasesAtOnce
		})
		if len(l.known) > 0 || from < 0 {
			return len(l.known) > 0
		}
		from = math.MinInt64
	}
}
