package space

import (
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
)

// CheckReserve checks NOSPACE alarms that have a reserve. Stored data stays within the reserve, and
// writes that fit it succeed.
func CheckReserve(
	t *observed.CommittedLog, h observed.History,
) *observed.Violation {
	if v := checkBound(t.Log(), t); v != nil {
		return v
	}
	return checkRejections(t, h)
}

// usage tracks the size of all readable versions.
type usage struct {
	bytes   int64
	current map[string]currentSize // by key
	old     []oldVersion
}

// currentSize is the size of a key's current version and of its lease attachment.
type currentSize struct{ value, lease int64 }

// oldVersion is readable until a compaction to the revision that replaced it.
type oldVersion struct{ replacedAt, bytes int64 }

func (u *usage) applyEvent(e *mvccpb.Event) {
	key := string(e.GetKv().GetKey())
	if old, exists := u.current[key]; exists {
		u.old = append(u.old, oldVersion{e.GetKv().GetModRevision(), old.value})
		u.bytes -= old.lease
		delete(u.current, key)
	}
	if e.GetType() == mvccpb.Event_PUT {
		const versionOverhead, leasedKeyOverhead = 32, 40
		size := currentSize{value: int64(proto.Size(e.GetKv())) + versionOverhead}
		if e.GetKv().GetLease() != 0 {
			size.lease = leasedKeyOverhead + int64(len(key))
		}
		u.current[key] = size
		u.bytes += size.value + size.lease
	}
}

func (u *usage) compact(revision int64) {
	u.old = slices.DeleteFunc(u.old, func(old oldVersion) bool {
		if old.replacedAt <= revision {
			u.bytes -= old.bytes
		}
		return old.replacedAt <= revision
	})
}

// ceiling is the most that may be stored during a member's alarm.
type ceiling struct {
	member    uint64
	bytes     int64
	raisedPos int // the alarm's log position
}

// checkBound sums the stored bytes after each request of log, which t has replayed. The model
// decides which writes succeed, so this also checks the model. Tombstones are not counted, so
// deletions are unlimited.
func checkBound(log []observed.Applied, t *observed.CommittedLog) *observed.Violation {
	stored := usage{current: map[string]currentSize{}}
	var ceilings []ceiling
	for pos, a := range log {
		if t.Response(pos) == nil {
			continue // the request failed
		}
		for _, e := range t.EventsOf(pos) {
			stored.applyEvent(e)
		}
		if c := a.Request.GetCompaction(); c != nil {
			stored.compact(c.GetRevision())
		}
		if r := a.Request.GetAlarm(); r.GetAlarm() == pb.AlarmType_NOSPACE {
			i := slices.IndexFunc(ceilings, func(c ceiling) bool { return c.member == r.GetMemberID() })
			reserve := model.ReserveBytes(r)
			switch {
			case r.GetAction() == pb.AlarmRequest_ACTIVATE && i < 0 && reserve > 0:
				ceilings = append(ceilings, ceiling{r.GetMemberID(), stored.bytes + reserve, pos})
			case r.GetAction() == pb.AlarmRequest_DEACTIVATE && i >= 0:
				ceilings = slices.Delete(ceilings, i, i+1)
			}
		}
		for _, c := range ceilings {
			if stored.bytes > c.bytes {
				return observed.NewViolation("what is stored with the space used up stays within the reserve", nil,
					"after %s %d bytes of values are stored, and no more than %d may be: member %x raised the alarm at %s", t.FormatPosition(pos), stored.bytes, c.bytes, c.member, t.FormatPosition(c.raisedPos)).
					WithSubject(observed.Subject{Entries: []uint64{log[c.raisedPos].Index, a.Index}})
			}
		}
	}
	return nil
}

// rejection is an operation that failed with NOSPACE without reaching the log.
type rejection struct {
	op       int
	from, to int // the states that may have caused it
	request  *pb.InternalRaftRequest
}

// checkRejections checks that some state justifies each rejection. That state is no older than any
// visible at the call, and no newer than the response. While an alarm is about to be raised, any
// write may be rejected.
func checkRejections(t *observed.CommittedLog, h observed.History) *observed.Violation {
	var pending []rejection
	for i := range h {
		o := &h[i]
		if r := wrapStoringRequest(o.Request); r != nil && o.Outcome == observed.Rejected && o.Index == 0 && errors.Is(o.Err, rpctypes.ErrGRPCNoSpace) {
			pending = append(pending, rejection{i, t.AppliedByStamp(o.Call), t.AppliedByStamp(o.Return), r})
		}
	}
	state := model.New()
	for n := 0; len(pending) > 0; n++ {
		for i := 0; i < len(pending); i++ {
			r := &pending[i]
			switch o := &h[r.op]; {
			case n < r.from:
			case mayReject(state, o.Caller, r.request):
				pending = slices.Delete(pending, i, i+1)
				i--
			case n == r.to:
				return observed.NewViolation("with the space used up, updates go on within the reserve", []int{r.op},
					"op %d failed with NOSPACE, but every state between its call and its response accepts it: %s", r.op, observed.FormatMessage(o.Request))
			}
		}
		if n < len(t.Log()) {
			_, _ = t.Log()[n].Apply(state)
		}
	}
	return nil
}

// mayReject reports whether a state rejects a request, or has no NOSPACE alarm.
func mayReject(s *model.State, caller model.Caller, r *pb.InternalRaftRequest) bool {
	if !slices.ContainsFunc(s.Alarms(), func(a *pb.AlarmMember) bool { return a.GetAlarm() == pb.AlarmType_NOSPACE }) {
		return true
	}
	_, err := s.Clone().ApplyFor(caller, r)
	return err != nil
}

// wrapStoringRequest returns a request in its logged form, or nil if it stores nothing.
func wrapStoringRequest(m proto.Message) *pb.InternalRaftRequest {
	switch r := m.(type) {
	case *pb.PutRequest:
		return &pb.InternalRaftRequest{Put: r}
	case *pb.TxnRequest:
		return &pb.InternalRaftRequest{Txn: r}
	case *pb.LeaseGrantRequest:
		if r.GetID() == 0 { // the member chooses an unused id
			r = &pb.LeaseGrantRequest{ID: 1 << 62, TTL: r.GetTTL()}
		}
		return &pb.InternalRaftRequest{LeaseGrant: r}
	}
	return nil
}
