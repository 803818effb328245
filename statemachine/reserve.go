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
	// growth is by how much updates and leases have made the newest revision larger, or smaller.
	growth int64
	// older is what updates replaced up to revision turn, newer what they replaced since.
	older, newer, splitRev int64
}

func (r *reserve) remaining() int64 { return r.bytes - r.growth - r.older - r.newer }

// grant has so many bytes be left, or fewer, where fewer are left already.
func (r *reserve) grant(bytes, rev int64) {
	if bytes > 0 && (r.bytes == 0 || r.remaining() > bytes) {
		*r = reserve{bytes: bytes, splitRev: rev}
	}
}

func (r *reserve) spend(cost *reserveCost) {
	r.growth += cost.growth
	r.newer += cost.replaced
}

// refill gives back what a compaction frees, and never more than was lent. The head is at revision rev.
func (r *reserve) refill(compacted, rev int64) {
	switch {
	case compacted == rev:
		r.older, r.newer, r.splitRev = 0, 0, rev
	case compacted >= r.splitRev:
		r.older, r.newer, r.splitRev = r.newer, 0, rev
	}
	r.growth = max(r.growth, -r.older-r.newer)
}

// append leaves out a reserve that there is not, as all format versions before Reserve do.
func (r *reserve) append(b []byte) []byte {
	if r.bytes == 0 {
		return b
	}
	for _, n := range [...]int64{r.bytes, r.growth, r.older, r.newer, r.splitRev} {
		b = binary.AppendVarint(b, n)
	}
	return b
}

// decodeReserve reads what is left of a row.
func decodeReserve(d *codec.Decoder) (r reserve) {
	if len(d.Rest()) == 0 {
		return r
	}
	r = reserve{bytes: d.Varint(), growth: d.Varint(), older: d.Varint(), newer: d.Varint(),
		splitRev: d.Varint()}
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
func RaiseNoSpace(member MemberID, version format.Version, reserve int64) *pb.InternalRaftRequest {
	a := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: member, Alarm: pb.AlarmType_NOSPACE}
	if version >= format.Reserve {
		field := protowire.AppendTag(nil, reserveField, protowire.VarintType)
		a.ProtoReflect().SetUnknown(protowire.AppendVarint(field, uint64(max(1, reserve))))
	}
	r := &pb.InternalRaftRequest{Alarm: a}
	Itself.Sign(r)
	return r
}

// requestedReserve is the reserve that a request names; 0: none.
func requestedReserve(a *pb.AlarmRequest) (bytes int64) {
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

// maxUpdateGrowth is by how many bytes one update may make a key larger. A graceful deletion in Kubernetes
// adds some hundred: when, by whom, and how the containers have ended.
const maxUpdateGrowth = 1 << 10

// reserveCost is what a request takes of a reserve, in bytes.
type reserveCost struct{ replaced, growth int64 }

// addPut counts a put. It says false for one that stores something new: a key that does not exist, or a
// much larger value.
func (cost *reserveCost) addPut(rd *mvcc.Reader, r *pb.PutRequest) bool {
	old := rd.Get(r.GetKey())
	if old == nil {
		return false
	}
	prev := old.Fields() // without a value that lies outside
	f := store.KeyValue{Key: prev.Key, Value: r.GetValue(), Create: prev.Create,
		Mod: rd.Revision() + 1, Number: prev.Number + 1, Lease: r.GetLease()}
	size, oldSize := 0, old.Size()
	if r.GetIgnoreLease() {
		f.Lease = prev.Lease
	}
	if r.GetIgnoreValue() {
		f.Value = prev.Value
		size = oldSize - prev.Size()
	}
	growth := int64(size+f.Size()-oldSize) + leaseKeySize(&f) - leaseKeySize(&prev)
	cost.replaced, cost.growth = cost.replaced+mvcc.VersionBytes(old), cost.growth+growth
	return growth <= maxUpdateGrowth
}

// leaseKeySize is what it takes that a key is on a lease.
func leaseKeySize(f *store.KeyValue) int64 {
	if f.Lease == 0 {
		return 0
	}
	return leaseKeyBytes + int64(len(f.Key))
}

// addPutCosts counts the puts of the branches that a transaction has chosen. The walk has to be at r.
func (t *txnRun) addPutCosts(r *pb.TxnRequest, cost *reserveCost) bool {
	onlyUpdates := true
	for _, op := range t.branch(r) {
		switch o := op.GetRequest().(type) {
		case *pb.RequestOp_RequestPut:
			onlyUpdates = cost.addPut(&t.before.Reader, o.RequestPut) && onlyUpdates
		case *pb.RequestOp_RequestTxn:
			onlyUpdates = t.addPutCosts(o.RequestTxn, cost) && onlyUpdates // the walk has to go on
		}
	}
	return onlyUpdates
}

// eachNoSpaceAlarm calls f with each alarm for space, until it returns false.
func (t *tables) eachNoSpaceAlarm(f func(alarm) bool) {
	if t.alarms.Len() == 0 { // as nearly always
		return
	}
	t.alarms.Ascend(alarm{kind: pb.AlarmType_NOSPACE}, func(a alarm) bool {
		return a.kind == pb.AlarmType_NOSPACE && f(a)
	})
}

// noSpaceWithoutReserve says whether an alarm for space is up without a reserve.
func (t *tables) noSpaceWithoutReserve() (found bool) {
	t.eachNoSpaceAlarm(func(a alarm) bool {
		found = a.reserve.bytes == 0
		return !found
	})
	return found
}

// reservesCover says whether the reserves of all alarms for space have room.
func (t *tables) reservesCover(cost *reserveCost) bool {
	covered := true
	t.eachNoSpaceAlarm(func(a alarm) bool {
		covered = a.reserve.remaining() >= cost.replaced+cost.growth
		return covered
	})
	return covered
}

var markReserveUsed = mark.New("an update goes on while the alarm for space is up")

// chargeReserves takes what a request stores from the reserves of all alarms for space that are up. updates is false where it stores something new.
// Nothing has changed yet. Error: ErrGRPCNoSpace.
func (m *Machine) chargeReserves(cost *reserveCost, onlyUpdates bool) error {
	if onlyUpdates && *cost == (reserveCost{}) || !m.alarmRaised(pb.AlarmType_NOSPACE) {
		return nil
	}
	if !onlyUpdates || !m.reservesCover(cost) {
		markNoSpace.Hit()
		return rpctypes.ErrGRPCNoSpace
	}
	markReserveUsed.Hit()
	m.updateReserves(func(r *reserve) { r.spend(cost) })
	return nil
}

// chargePut is draw for a put.
func (m *Machine) chargePut(r *pb.PutRequest) error {
	if m.alarms.Len() == 0 {
		return nil
	}
	cost, rd := &reserveCost{}, m.keys.Reader()
	onlyUpdates := cost.addPut(&rd, r)
	return m.chargeReserves(cost, onlyUpdates)
}

// chargeLease is draw for a lease.
func (m *Machine) chargeLease() error {
	if m.alarms.Len() == 0 {
		return nil
	}
	return m.chargeReserves(&reserveCost{growth: leaseOverhead}, true)
}

// chargeTxn is draw for a transaction that is decided: only the branches count that it takes.
func (m *Machine) chargeTxn(t *txnRun, r *pb.TxnRequest) error {
	if m.alarms.Len() == 0 {
		return nil
	}
	t.next = 0
	cost := &reserveCost{}
	onlyUpdates := t.addPutCosts(r, cost)
	return m.chargeReserves(cost, onlyUpdates)
}

// refillReserves gives back what the compaction frees that was just made.
func (m *Machine) refillReserves() {
	m.updateReserves(func(r *reserve) { r.refill(m.CompactRevision(), m.Revision()) })
}

// updateReserves changes the reserve of each alarm for space that has one.
func (m *Machine) updateReserves(change func(*reserve)) {
	var withReserve []alarm
	m.eachNoSpaceAlarm(func(a alarm) bool {
		if a.reserve.bytes > 0 {
			withReserve = append(withReserve, a)
		}
		return true
	})
	for _, a := range withReserve {
		change(&a.reserve)
		m.alarms.Put(a)
	}
}

// LacksAlarm says whether a member that has no space is to raise the alarm, with a reserve of so many
// bytes: it is not up, or lets more be stored than that.
func (v *View) LacksAlarm(member MemberID, reserve int64) bool {
	a, raised := v.alarms.Get(alarm{kind: pb.AlarmType_NOSPACE, member: member})
	if !raised || v.format < format.Reserve {
		return !raised
	}
	return a.reserve.bytes == 0 || a.reserve.remaining() > reserve
}

// Spares says whether an alarm for space is up, and the state would carry out a request that stores
// something all the same. It does not wait for the disk: a transaction that compares values is let
// through, for the log to judge.
func (v *View) Spares(r *pb.InternalRaftRequest) bool {
	raised := false
	v.eachNoSpaceAlarm(func(alarm) bool {
		raised = true
		return false
	})
	if !raised || v.noSpaceWithoutReserve() {
		return false
	}
	cost, onlyUpdates := &reserveCost{}, true
	switch {
	case r.GetPut() != nil:
		onlyUpdates = cost.addPut(&v.keys.Reader, r.Put)
	case r.GetTxn() != nil:
		if entry.ComparesValues(r.Txn) {
			return true
		}
		t := txnRun{before: evaluator{Reader: v.keys.Reader}}
		t.decide(r.Txn)
		t.next = 0
		onlyUpdates = t.addPutCosts(r.Txn, cost)
	case r.GetLeaseGrant() != nil:
		cost.growth = leaseOverhead
	}
	return onlyUpdates && v.reservesCover(cost)
}
