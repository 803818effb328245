package statemachine

import (
	"encoding/binary"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/codec"
	"github.com/detcd/detcd/statemachine/internal/entry"
	"github.com/detcd/detcd/statemachine/internal/mvcc"
	"github.com/detcd/detcd/statemachine/pbfield"
	"github.com/detcd/detcd/statemachine/store"
)

// While an alarm for space is up nothing new is stored. But who could not even change what is there
// could not clean it up either: Kubernetes updates an object before it deletes it, and gives up a node
// whose heartbeat, an update, fails. So whoever raises the alarm lends it a reserve, for updates that
// hardly grow what they update, and for leases.
//
// How much there is to lend is a matter of the member's quota, memory and disk. What an entry does may
// not depend on these, so the request that raises the alarm names the bytes. A raise without them is
// that of a person, or of an older format version: then nothing at all is stored, as in etcd.

// reserve is what is left to store while one alarm for space is up. The sizes are those of View.Sizes.
//
// An update adds a version, and the one before it stays until a compaction. What members have removed
// of those by now differs. So the bytes that updates have replaced count until a compaction that is sure to free them.
type reserve struct {
	// bytes is how many were lent; 0: none, and then the other fields are zero, too.
	bytes int64
	// grown is by how much updates and leases have made the newest revision larger, or smaller.
	grown int64
	// older is what updates replaced up to revision turn, newer what they replaced since.
	older, newer, turn int64
}

func (r *reserve) left() int64 { return r.bytes - r.grown - r.older - r.newer }

// lend has so many bytes be left, or fewer, where fewer are left already.
func (r *reserve) lend(bytes, rev int64) {
	if bytes > 0 && (r.bytes == 0 || r.left() > bytes) {
		*r = reserve{bytes: bytes, turn: rev}
	}
}

func (r *reserve) spend(d *draft) {
	r.grown += d.grown
	r.newer += d.replaced
}

// refill gives back what a compaction frees, and never more than was lent. The head is at revision rev.
func (r *reserve) refill(compacted, rev int64) {
	switch {
	case compacted == rev:
		r.older, r.newer, r.turn = 0, 0, rev
	case compacted >= r.turn:
		r.older, r.newer, r.turn = r.newer, 0, rev
	}
	r.grown = max(r.grown, -r.older-r.newer)
}

// append leaves out a reserve that there is not, as all format versions before Reserve do.
func (r *reserve) append(b []byte) []byte {
	if r.bytes == 0 {
		return b
	}
	for _, n := range [...]int64{r.bytes, r.grown, r.older, r.newer, r.turn} {
		b = binary.AppendVarint(b, n)
	}
	return b
}

// decodeReserve reads what is left of a row.
func decodeReserve(d *codec.Decoder) (r reserve) {
	if len(d.Rest()) == 0 {
		return r
	}
	r = reserve{bytes: d.Varint(), grown: d.Varint(), older: d.Varint(), newer: d.Varint(),
		turn: d.Varint()}
	if r.bytes == 0 {
		d.Fail()
	}
	return r
}

// reserveField is the number of a field that detcd adds to etcd's AlarmRequest: the reserve in bytes, a
// varint. Builds that do not know it pass over it.
const reserveField = 1000

// RaiseNoSpace is the request by which a member raises the alarm for space in its own name. In a format
// version without reserves the alarm has none.
func RaiseNoSpace(member MemberID, in format.Version, reserve int64) *pb.InternalRaftRequest {
	a := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: member, Alarm: pb.AlarmType_NOSPACE}
	if in >= format.Reserve {
		field := protowire.AppendTag(nil, reserveField, protowire.VarintType)
		a.ProtoReflect().SetUnknown(protowire.AppendVarint(field, uint64(max(1, reserve))))
	}
	r := &pb.InternalRaftRequest{Alarm: a}
	Itself.Sign(r)
	return r
}

// reserveIn is the reserve that a request names; 0: none.
func reserveIn(a *pb.AlarmRequest) (bytes int64) {
	r := pbfield.Read(a.ProtoReflect().GetUnknown())
	for r.Next() {
		if r.Field == pbfield.Int|reserveField {
			bytes = max(0, r.Int)
		}
	}
	if r.Bad {
		return 0
	}
	return bytes
}

// updateGrowth is by how many bytes one update may make a key larger. A graceful deletion in Kubernetes
// adds some hundred: when, by whom, and how the containers have ended.
const updateGrowth = 1 << 10

// draft is what a request takes of a reserve, in bytes.
type draft struct{ replaced, grown int64 }

// update counts a put. It says false for one that stores something new: a key that does not exist, or a
// much larger value.
func (d *draft) update(rd *mvcc.Reader, r *pb.PutRequest) bool {
	old := rd.Get(r.GetKey())
	if old == nil {
		return false
	}
	was := old.Fields() // without a value that lies outside
	f := store.KeyValue{Key: was.Key, Value: r.GetValue(), Create: was.Create,
		Mod: rd.Revision() + 1, Number: was.Number + 1, Lease: r.GetLease()}
	size, oldSize := 0, old.Size()
	if r.GetIgnoreLease() {
		f.Lease = was.Lease
	}
	if r.GetIgnoreValue() {
		f.Value = was.Value
		size = oldSize - was.Size()
	}
	grown := int64(size+f.Size()-oldSize) + leaseKeySize(&f) - leaseKeySize(&was)
	d.replaced, d.grown = d.replaced+mvcc.VersionBytes(old), d.grown+grown
	return grown <= updateGrowth
}

// leaseKeySize is what it takes that a key is on a lease.
func leaseKeySize(f *store.KeyValue) int64 {
	if f.Lease == 0 {
		return 0
	}
	return leaseKeyBytes + int64(len(f.Key))
}

// updates counts the puts of the branches that a transaction has chosen. The walk has to be at r.
func (t *txnRun) updates(r *pb.TxnRequest, d *draft) bool {
	all := true
	for _, op := range t.branch(r) {
		switch o := op.GetRequest().(type) {
		case *pb.RequestOp_RequestPut:
			all = d.update(&t.before.Reader, o.RequestPut) && all
		case *pb.RequestOp_RequestTxn:
			all = t.updates(o.RequestTxn, d) && all // the walk has to go on
		}
	}
	return all
}

// noSpace calls f with each alarm for space, until it returns false.
func (t *tables) noSpace(f func(alarm) bool) {
	if t.alarms.Len() == 0 { // as nearly always
		return
	}
	t.alarms.Ascend(alarm{kind: pb.AlarmType_NOSPACE}, func(a alarm) bool {
		return a.kind == pb.AlarmType_NOSPACE && f(a)
	})
}

// refusesAll says whether an alarm for space is up without a reserve.
func (t *tables) refusesAll() (all bool) {
	t.noSpace(func(a alarm) bool {
		all = a.reserve.bytes == 0
		return !all
	})
	return all
}

// lends says whether the reserves of all alarms for space have room.
func (t *tables) lends(d *draft) bool {
	room := true
	t.noSpace(func(a alarm) bool {
		room = a.reserve.left() >= d.replaced+d.grown
		return room
	})
	return room
}

var markSpared = mark.New("an update goes on while the alarm for space is up")

// draw takes what a request stores from the reserves of all alarms for space that are up. updates is false where it stores something new.
// Nothing has changed yet. Error: ErrGRPCNoSpace.
func (m *Machine) draw(d *draft, updates bool) error {
	if updates && *d == (draft{}) || !m.alarmRaised(pb.AlarmType_NOSPACE) {
		return nil
	}
	if !updates || !m.lends(d) {
		markNoSpace.Hit()
		return rpctypes.ErrGRPCNoSpace
	}
	markSpared.Hit()
	m.changeReserves(func(r *reserve) { r.spend(d) })
	return nil
}

// drawPut is draw for a put.
func (m *Machine) drawPut(r *pb.PutRequest) error {
	if m.alarms.Len() == 0 {
		return nil
	}
	d, rd := &draft{}, m.keys.Reader()
	updates := d.update(&rd, r)
	return m.draw(d, updates)
}

// drawLease is draw for a lease.
func (m *Machine) drawLease() error {
	if m.alarms.Len() == 0 {
		return nil
	}
	return m.draw(&draft{grown: leaseOverhead}, true)
}

// drawTxn is draw for a transaction that is decided: only the branches count that it takes.
func (m *Machine) drawTxn(t *txnRun, r *pb.TxnRequest) error {
	if m.alarms.Len() == 0 {
		return nil
	}
	t.next = 0
	d := &draft{}
	updates := t.updates(r, d)
	return m.draw(d, updates)
}

// refillReserves gives back what the compaction frees that was just made.
func (m *Machine) refillReserves() {
	m.changeReserves(func(r *reserve) { r.refill(m.CompactRevision(), m.Revision()) })
}

// changeReserves changes the reserve of each alarm for space that has one.
func (m *Machine) changeReserves(change func(*reserve)) {
	var lent []alarm
	m.noSpace(func(a alarm) bool {
		if a.reserve.bytes > 0 {
			lent = append(lent, a)
		}
		return true
	})
	for _, a := range lent {
		change(&a.reserve)
		m.alarms.Put(a)
	}
}

// LacksAlarm says whether a member that has no space is to raise the alarm, with a reserve of so many
// bytes: it is not up, or lets more be stored than that.
func (v *View) LacksAlarm(member MemberID, reserve int64) bool {
	a, up := v.alarms.Get(alarm{kind: pb.AlarmType_NOSPACE, member: member})
	if !up || v.format < format.Reserve {
		return !up
	}
	return a.reserve.bytes == 0 || a.reserve.left() > reserve
}

// Spares says whether an alarm for space is up, and the state would carry out a request that stores
// something all the same. It does not wait for the disk: a transaction that compares values is let
// through, for the log to judge.
func (v *View) Spares(r *pb.InternalRaftRequest) bool {
	up := false
	v.noSpace(func(alarm) bool {
		up = true
		return false
	})
	if !up || v.refusesAll() {
		return false
	}
	d, updates := &draft{}, true
	switch {
	case r.GetPut() != nil:
		updates = d.update(&v.keys.Reader, r.Put)
	case r.GetTxn() != nil:
		if entry.ComparesValues(r.Txn) {
			return true
		}
		t := txnRun{before: decider{Reader: v.keys.Reader}}
		t.decide(r.Txn)
		t.next = 0
		updates = t.updates(r.Txn, d)
	case r.GetLeaseGrant() != nil:
		d.grown = leaseOverhead
	}
	return updates && v.lends(d)
}
