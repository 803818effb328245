package statemachine

import (
	"cmp"
	"encoding/binary"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/table"
)

// tables are the replicated sets other than the keys. A new set needs a field here, a schema in
// newTables and an element in all. Views, the state hash, snapshots and sizes then include it.
type tables struct {
	leases    table.Table[logentry.Lease]      // by id
	leaseKeys table.Table[leaseKey]            // by lease, then key
	sessions  table.Table[session]             // by proposer
	members   table.Table[logentry.MemberInfo] // by id
	removed   table.Table[logentry.MemberID]
	alarms    table.Table[alarm]       // by type, then member
	users     table.Table[user]        // by name
	roles     table.Table[role]        // by name
	hotRanges table.Table[hotRange]    // single keys, then ranges
	copies    table.Table[valueCopy]   // by key
	staged    table.Table[stagedPiece] // by number

	signingKeys table.Table[signingKeys] // by member
}

func newTables(totals *table.Totals) tables {
	return tables{
		leases: table.New(totals, table.Schema[logentry.Lease]{
			Kind:   'L',
			Less:   func(a, b logentry.Lease) bool { return a.ID < b.ID },
			Append: func(l logentry.Lease, b []byte) []byte { return logentry.AppendLease(b, l) },
			Decode: logentry.DecodeLease,
			Size:   func(logentry.Lease) int64 { return leaseOverhead },
		}),
		leaseKeys: table.New(totals, table.Schema[leaseKey]{ // derived from the keys' versions
			Less: func(a, b leaseKey) bool {
				return a.lease < b.lease || a.lease == b.lease && a.key < b.key
			},
			Size: func(k leaseKey) int64 { return leaseKeyBytes + int64(len(k.key)) },
		}),
		sessions: table.New(totals, table.Schema[session]{
			Kind:   'S',
			Less:   func(a, b session) bool { return a.proposer < b.proposer },
			Append: session.append,
			Decode: decodeSession,
		}),
		members: table.New(totals, table.Schema[logentry.MemberInfo]{
			Kind:   'M',
			Less:   func(a, b logentry.MemberInfo) bool { return a.ID < b.ID },
			Append: func(m logentry.MemberInfo, b []byte) []byte { return logentry.AppendMember(b, m) },
			Decode: logentry.DecodeMember,
		}),
		removed: table.New(totals, table.Schema[logentry.MemberID]{
			Kind:   'R',
			Less:   func(a, b logentry.MemberID) bool { return a < b },
			Append: func(id logentry.MemberID, b []byte) []byte { return binary.AppendUvarint(b, id) },
			Decode: (*codec.Decoder).Uvarint,
		}),
		alarms: table.New(totals, table.Schema[alarm]{
			Kind: 'A',
			Less: func(a, b alarm) bool {
				return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.member, b.member)) < 0
			},
			Append: alarm.append,
			Decode: decodeAlarm,
		}),
		users: table.New(totals, table.Schema[user]{
			Kind:   'U',
			Less:   func(a, b user) bool { return a.name < b.name },
			Append: user.append,
			Decode: decodeUser,
		}),
		roles: table.New(totals, table.Schema[role]{
			Kind:   'P',
			Less:   func(a, b role) bool { return a.name < b.name },
			Append: role.append,
			Decode: decodeRole,
		}),
		hotRanges: table.New(totals, table.Schema[hotRange]{
			Kind:   'C',
			Less:   hotRange.less,
			Append: hotRange.append,
			Decode: decodeHotRange,
			Size:   func(hotRange) int64 { return 0 }, // clients cannot store or delete it
			Weight: hotRange.weight,
		}),
		copies: table.New(totals, table.Schema[valueCopy]{
			Kind:   'V',
			Less:   valueCopy.less,
			Append: valueCopy.append,
			Decode: decodeValueCopy,
			Size:   func(valueCopy) int64 { return 0 },
			Weight: valueCopy.weight,
		}),
		staged: table.New(totals, table.Schema[stagedPiece]{
			Kind:   'F',
			Less:   func(a, b stagedPiece) bool { return a.number < b.number },
			Append: stagedPiece.append,
			Decode: decodeStagedPiece,
			Size:   func(stagedPiece) int64 { return 0 },
		}),
		signingKeys: table.New(totals, table.Schema[signingKeys]{
			Kind:   'K',
			Less:   func(a, b signingKeys) bool { return a.member < b.member },
			Append: signingKeys.append,
			Decode: decodeSigningKeys,
			Size:   func(signingKeys) int64 { return 0 },
		}),
	}
}

// all returns the tables in snapshot order. A new one comes last.
func (t *tables) all() []table.Any {
	return []table.Any{&t.leases, &t.leaseKeys, &t.sessions, &t.members, &t.removed, &t.alarms,
		&t.users, &t.roles, &t.hotRanges,
		&t.copies, &t.staged, &t.signingKeys}
}

func (s session) append(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(b, s.proposer)
	b = binary.LittleEndian.AppendUint64(b, s.incarnation)
	b = binary.LittleEndian.AppendUint64(b, s.floor)
	for _, word := range s.applied {
		b = binary.LittleEndian.AppendUint64(b, word)
	}
	return b
}

func decodeSession(d *codec.Decoder) session {
	s := session{d.Uint64(), &dedupWindow{incarnation: d.Uint64(), floor: d.Uint64()}}
	for i := range s.applied {
		s.applied[i] = d.Uint64()
	}
	return s
}

func (a alarm) append(b []byte) []byte {
	return a.reserve.append(binary.AppendUvarint(binary.AppendVarint(b, int64(a.kind)), a.member))
}

func decodeAlarm(d *codec.Decoder) alarm {
	return alarm{kind: pb.AlarmType(d.Varint()), member: d.Uvarint(), reserve: decodeReserve(d)}
}
