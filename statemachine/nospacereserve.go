package statemachine

import (
	"encoding/binary"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/pbfield"
	"github.com/detcd/detcd/statemachine/store"
)

// During a NOSPACE alarm nothing new is stored. But cleanup needs updates: Kubernetes updates an
// object before it deletes it, and gives up on a node whose heartbeat, an update, fails. So the
// member that raises the alarm grants a reserve, for leases and for updates that barely grow a key.
//
// The reserve's size depends on that member's quota, memory and disk. An entry's effect must not
// depend on these, so the alarm request carries the size. An alarm from an operator or an older
// format version has no reserve, and rejects all puts and lease grants, as in etcd.

// reserve is the write budget of one NOSPACE alarm, in the units of View.Sizes.
//
// A replaced version stays until a compaction, and members remove versions at different times. So
// replaced bytes count until a compaction that is certain to free them.
type reserve struct {
	// bytes is the granted size. If it is 0 there is no reserve, and all fields are zero.
	bytes int64
	// growth is the net size that updates and leases have added to the current revision.
	growth int64
	// older is the bytes that updates replaced up to splitRev, and newer those replaced since.
	older, newer, splitRev int64
}

func (r *reserve) remaining() int64 { return r.bytes - r.growth - r.older - r.newer }

// grant starts a reserve of the given size, unless an existing one has no more than that left.
func (r *reserve) grant(bytes, rev int64) {
	if bytes > 0 && (r.bytes == 0 || r.remaining() > bytes) {
		*r = reserve{bytes: bytes, splitRev: rev}
	}
}

func (r *reserve) spend(cost *reserveCost) {
	r.growth += cost.growth
	r.newer += cost.replaced
}

// refill credits the bytes that a compaction frees, up to the granted size. rev is the current
// revision.
func (r *reserve) refill(compacted, rev int64) {
	switch {
	case compacted == rev:
		r.older = 0
		r.newer = 0
		r.splitRev = rev
	case compacted >= r.splitRev:
		r.older = r.newer
		r.newer = 0
		r.splitRev = rev
	}
	r.growth = max(r.growth, -r.older-r.newer)
}

// append encodes nothing for an empty reserve, as in the format versions before format.Reserve.
func (r *reserve) append(b []byte) []byte {
	if r.bytes == 0 {
		return b
	}
	for _, n := range [...]int64{r.bytes, r.growth, r.older, r.newer, r.splitRev} {
		b = binary.AppendVarint(b, n)
	}
	return b
}

// decodeReserve decodes the rest of an alarm's row.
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

// reserveField is a varint field that detcd adds to etcd's AlarmRequest: the reserve in bytes.
// Older builds ignore it.
const reserveField = 1000

// RaiseNoSpace returns the request that raises a member's NOSPACE alarm. Before format.Reserve the
// alarm has no reserve.
func RaiseNoSpace(
	member logentry.MemberID, version format.Version, reserve int64,
) *pb.InternalRaftRequest {
	a := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: member, Alarm: pb.AlarmType_NOSPACE}
	if version >= format.Reserve {
		field := protowire.AppendTag(nil, reserveField, protowire.VarintType)
		a.ProtoReflect().SetUnknown(protowire.AppendVarint(field, uint64(max(1, reserve))))
	}
	r := &pb.InternalRaftRequest{Alarm: a}
	MemberCaller.Sign(r)
	return r
}

// requestedReserve returns the reserve that a request carries, or 0.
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

// maxUpdateGrowth limits the bytes that one update may add to a key. A graceful deletion in
// Kubernetes adds a few hundred, for timestamps, managers and container statuses.
const maxUpdateGrowth = 1 << 10

// reserveCost is a request's charge against a reserve, in bytes.
type reserveCost struct{ replaced, growth int64 }

// addPut adds a put's cost, and reports whether it is an update: the key exists, and grows by at
// most maxUpdateGrowth.
func (cost *reserveCost) addPut(rd *mvcc.Reader, r *pb.PutRequest) bool {
	old := rd.Get(r.GetKey())
	if old == nil {
		return false
	}
	prev := old.Fields() // without an external value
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
	cost.replaced = cost.replaced + mvcc.VersionBytes(old)
	cost.growth = cost.growth + growth
	return growth <= maxUpdateGrowth
}

// leaseKeySize returns the size of a key's attachment to its lease.
func leaseKeySize(f *store.KeyValue) int64 {
	if f.Lease == 0 {
		return 0
	}
	return leaseKeyBytes + int64(len(f.Key))
}

// addPutCosts adds the costs of the puts in the branches taken, and reports whether all are
// updates. t.next must be at r.
func (t *txnRun) addPutCosts(r *pb.TxnRequest, cost *reserveCost) bool {
	onlyUpdates := true
	for _, op := range t.branch(r) {
		switch o := op.GetRequest().(type) {
		case *pb.RequestOp_RequestPut:
			isUpdate := cost.addPut(&t.before.Reader, o.RequestPut)
			onlyUpdates = onlyUpdates && isUpdate
		case *pb.RequestOp_RequestTxn:
			nestedUpdates := t.addPutCosts(o.RequestTxn, cost) // also advances the traversal
			onlyUpdates = onlyUpdates && nestedUpdates
		}
	}
	return onlyUpdates
}

// eachNoSpaceAlarm calls f with each NOSPACE alarm, until it returns false.
func (t *tables) eachNoSpaceAlarm(f func(alarm) bool) {
	if t.alarms.Len() == 0 { // the common case
		return
	}
	t.alarms.Ascend(alarm{kind: pb.AlarmType_NOSPACE}, func(a alarm) bool {
		return a.kind == pb.AlarmType_NOSPACE && f(a)
	})
}

// noSpaceWithoutReserve reports whether a NOSPACE alarm has no reserve.
func (t *tables) noSpaceWithoutReserve() (found bool) {
	t.eachNoSpaceAlarm(func(a alarm) bool {
		found = a.reserve.bytes == 0
		return !found
	})
	return found
}

// reservesCover reports whether every NOSPACE alarm's reserve covers cost.
func (t *tables) reservesCover(cost *reserveCost) bool {
	covered := true
	t.eachNoSpaceAlarm(func(a alarm) bool {
		covered = a.reserve.remaining() >= cost.replaced+cost.growth
		return covered
	})
	return covered
}

var markReserveUsed = mark.New("an update is charged to the reserve of a NOSPACE alarm")

// chargeReserves charges a request to the reserves of all NOSPACE alarms, before it changes
// anything. It returns ErrGRPCNoSpace if the request stores new data, or exceeds a reserve.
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

func (m *Machine) chargePut(r *pb.PutRequest) error {
	if m.alarms.Len() == 0 {
		return nil
	}
	cost, rd := &reserveCost{}, m.keys.Reader()
	onlyUpdates := cost.addPut(&rd, r)
	return m.chargeReserves(cost, onlyUpdates)
}

func (m *Machine) chargeLease() error {
	if m.alarms.Len() == 0 {
		return nil
	}
	return m.chargeReserves(&reserveCost{growth: leaseOverhead}, true)
}

// chargeTxn charges only the branches that a decided transaction takes.
func (m *Machine) chargeTxn(t *txnRun, r *pb.TxnRequest) error {
	if m.alarms.Len() == 0 {
		return nil
	}
	t.next = 0
	cost := &reserveCost{}
	onlyUpdates := t.addPutCosts(r, cost)
	return m.chargeReserves(cost, onlyUpdates)
}

// refillReserves is called after each compaction.
func (m *Machine) refillReserves() {
	m.updateReserves(func(r *reserve) { r.refill(m.CompactRevision(), m.Revision()) })
}

// updateReserves calls change on the reserve of each NOSPACE alarm that has one.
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

// LacksAlarm reports whether a member without free space should raise its alarm with this reserve:
// the alarm is not active, has no reserve, or has a larger one left.
func (v *View) LacksAlarm(member logentry.MemberID, reserve int64) bool {
	a, raised := v.alarms.Get(alarm{kind: pb.AlarmType_NOSPACE, member: member})
	if !raised || v.format < format.Reserve {
		return !raised
	}
	return a.reserve.bytes == 0 || a.reserve.remaining() > reserve
}

// ReserveAllows reports whether a NOSPACE alarm is active, and its reserve would still allow a
// write. It does not wait for the disk: a transaction that compares values passes, and is checked
// when applied.
func (v *View) ReserveAllows(r *pb.InternalRaftRequest) bool {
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
		if logentry.ComparesValues(r.Txn) {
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
