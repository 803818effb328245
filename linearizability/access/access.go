// Package access checks authentication and permissions against package model. requests.CheckWitness
// covers the operations that have a log position. This package covers the rest: calls of other
// services, rejections without a log position, and watches.
package access

import (
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/watches"
)

// Call is a call outside the operation history, such as a lease renewal. Caller is its caller. Its
// member authorized it against states between From and To.
type Call struct {
	Client  int
	Caller  model.Caller
	Request proto.Message
	// From and To are the member's applied indexes at the request and at the response.
	From, To uint64
	At       int64 // true time of the response in nanoseconds, or 0 without one
	Err      error
	// Streaming is set for a call that is authorized again while it runs, and StillOpen if it still
	// ran when the run ended.
	Streaming, StillOpen bool
}

// Run is the input of Check.
type Run struct {
	CommittedLog *observed.CommittedLog
	History      observed.History
	Calls        []*Call
	Watches      []*watches.Record
	// TokenExpired reports whether a token may have expired by a true time.
	TokenExpired func(caller model.Caller, trueTime int64) bool
}

const (
	invariantCalls       = "everybody may do what the permissions say, and nothing else"
	invariantWatchEvents = "a watch tells nobody what it may not see"
	invariantWatchEnds   = "a watch ends as its client may not have it any more"
	invariantObserveEnds = "an observer's stream ends as its client may not have it any more"
)

// Check checks all invariants of this package. It returns how many calls were allowed and denied
// while authentication was enabled.
func Check(r Run) (Tally, *observed.Violation) {
	rp := newReplay(r.CommittedLog)
	for i := range r.History {
		r.addEarlyRejection(rp, i)
	}
	for _, c := range r.Calls {
		r.addCall(rp, c)
	}
	for i, w := range r.Watches {
		r.addWatch(rp, i, w)
	}
	if v := rp.run(); v != nil {
		return nil, v
	}
	return r.tally(rp), nil
}

// isIdentityError reports whether err is about a missing or invalid token.
func isIdentityError(err error) bool {
	return sameError(err, rpctypes.ErrGRPCUserEmpty) || sameError(err, rpctypes.ErrGRPCInvalidAuthToken)
}

// isAuthError reports whether err is an authentication or permission error.
func isAuthError(err error) bool {
	return isIdentityError(err) || sameError(err, rpctypes.ErrGRPCPermissionDenied)
}

func sameError(a, b error) bool {
	return a != nil && b != nil && strings.HasSuffix(rpctypes.ErrorDesc(a), rpctypes.ErrorDesc(b))
}

// tokenMayHaveExpired reports whether token expiry, which no state records, explains err. A member
// that has not yet learned that authentication is enabled ignores such a token, and treats the
// caller as anonymous.
func (r *Run) tokenMayHaveExpired(caller model.Caller, err error, trueTime int64) bool {
	return isIdentityError(err) && r.TokenExpired(caller, trueTime)
}

// addEarlyRejection queues an operation that was rejected without a log position. Some state that
// its member may have had must also reject it.
func (r *Run) addEarlyRejection(rp *replay, i int) {
	o := &r.History[i]
	if o.Index > 0 || o.Outcome != observed.Rejected || !isAuthError(o.Err) || r.tokenMayHaveExpired(o.Caller, o.Err, int64(o.Return)) {
		return
	}
	rp.add(&decision{from: 0, to: r.CommittedLog.AppliedByStamp(o.Return), caller: o.Caller, requests: []proto.Message{o.Request}, err: o.Err, violation: func() *observed.Violation {
		return observed.NewViolation(invariantCalls, []int{i}, "op %d of %s was denied (%s), but no state denies it: %s", i, describeCaller(o.Caller), rpctypes.ErrorDesc(o.Err), observed.FormatMessage(o.Request))
	}})
}

func (r *Run) addCall(rp *replay, c *Call) {
	if c.StillOpen {
		end := len(r.CommittedLog.Log())
		rp.add(&decision{from: end, to: end, running: true, caller: c.Caller, requests: impliedRequests(c.Request), violation: func() *observed.Violation {
			return observed.NewViolation(invariantObserveEnds, nil, "the call of client %d as %s is still open at the end, without permission: %s", c.Client, describeCaller(c.Caller), observed.FormatMessage(c.Request)).
				WithSubject(observed.Subject{Clients: []int{c.Client}, Entries: []uint64{c.From}})
		}})
		return
	}
	if c.At == 0 || c.Err != nil && !isAuthError(c.Err) || r.tokenMayHaveExpired(c.Caller, c.Err, c.At) {
		return
	}
	violation := func() *observed.Violation {
		verdict := "allowed"
		if c.Err != nil {
			verdict = "denied (" + rpctypes.ErrorDesc(c.Err) + ")"
		}
		return observed.NewViolation(invariantCalls, nil, "client %d made a call as %s that was %s at %s. No state between entries %d and %d agrees: %s", c.Client, describeCaller(c.Caller), verdict,
			observed.FormatTime(c.At), c.From, c.To, observed.FormatMessage(c.Request)).WithSubject(observed.Subject{Clients: []int{c.Client}, Entries: []uint64{c.From, c.To}, Until: uint64(c.At)})
	}
	d := decision{from: rp.stateAfter(c.From), to: rp.stateAfter(c.To), caller: c.Caller, requests: impliedRequests(c.Request), err: c.Err, violation: violation}
	if c.Err != nil {
		d.running = c.Streaming && !isIdentityError(c.Err) // its login may have outlasted its token
		rp.add(&d)
		return
	}
	for _, req := range d.requests { // each may be authorized against a different state
		single := d
		single.requests = []proto.Message{req}
		rp.add(&single)
	}
}

func describeCaller(c model.Caller) string {
	if c.User == "" {
		return "an anonymous user"
	}
	return fmt.Sprintf("%s (authenticated at auth revision %d)", c.User, c.Revision)
}

// impliedRequests returns the KV requests behind a lock or election call. For other calls it
// returns the request itself.
func impliedRequests(m proto.Message) []proto.Message {
	rangeQueue := func(name []byte) *pb.RangeRequest {
		return &pb.RangeRequest{Key: append(append([]byte(nil), name...), '/'), RangeEnd: append(append([]byte(nil), name...), '0')}
	}
	putKey := func(name []byte, lease int64) *pb.PutRequest {
		return &pb.PutRequest{Key: fmt.Appendf(nil, "%s/%x", name, lease), Lease: lease}
	}
	switch r := m.(type) {
	case *v3lockpb.LockRequest:
		return []proto.Message{putKey(r.GetName(), r.GetLease()), rangeQueue(r.GetName())}
	case *v3lockpb.UnlockRequest:
		return []proto.Message{&pb.DeleteRangeRequest{Key: r.GetKey()}}
	case *v3electionpb.CampaignRequest:
		return []proto.Message{putKey(r.GetName(), r.GetLease()), rangeQueue(r.GetName())}
	case *v3electionpb.LeaderRequest:
		return []proto.Message{rangeQueue(r.GetName())}
	case *v3electionpb.ProclaimRequest:
		k := r.GetLeader().GetKey()
		return []proto.Message{&pb.RangeRequest{Key: k}, &pb.PutRequest{Key: k, Lease: r.GetLeader().GetLease()}}
	case *v3electionpb.ResignRequest:
		k := r.GetLeader().GetKey()
		return []proto.Message{&pb.RangeRequest{Key: k}, &pb.DeleteRangeRequest{Key: k}}
	}
	return []proto.Message{m}
}

// addWatch queues each response of a watch, for checking against the state that it was built from.
// The member may have authorized the watch slightly earlier.
func (r *Run) addWatch(rp *replay, i int, w *watches.Record) {
	open, login := false, rp.loginOf(w.Stream)
	for _, received := range w.Responses {
		resp := received.Response
		if received.Applied == 0 {
			return // the run has no users
		}
		open = resp.GetCreated() && !resp.GetCanceled() || open && !resp.GetCanceled()
		d := decision{from: rp.stateAfter(received.From), to: rp.stateAfter(received.Applied), caller: w.Caller, requests: []proto.Message{w.Request}}
		d.running = !resp.GetCreated()
		if !resp.GetCanceled() || resp.GetCompactRevision() > 0 ||
			resp.GetCancelReason() == rpctypes.ErrGRPCPermissionDenied.Error() {
			login.granted = append(login.granted, grant{d.from, d.to})
		} else if d.running {
			d.login = login
		}
		switch {
		case watches.IsAuthReason(resp.GetCancelReason()):
			d.err = cancelReasonError(resp.GetCancelReason())
			if r.tokenMayHaveExpired(w.Caller, d.err, received.Time) {
				continue
			}
		case resp.GetCanceled(), len(resp.GetEvents()) == 0 && !resp.GetCreated():
			continue
		}
		d.violation = func() *observed.Violation {
			return observed.NewViolation(invariantWatchEvents, nil, "watch %d of %s (%s) received a response from the state after entry %d: %s %s. That state's permissions contradict it", i, describeCaller(w.Caller),
				observed.FormatMessage(w.Request), received.Applied, observed.FormatMessage(resp), resp.GetCancelReason()).WithSubject(observed.Subject{Watches: []int{i}, Entries: []uint64{received.Applied}, Until: received.Stamp})
		}
		rp.add(&d)
	}
	if open && w.Live {
		end := len(r.CommittedLog.Log())
		rp.add(&decision{from: end, to: end, running: true, caller: w.Caller, requests: []proto.Message{w.Request}, violation: func() *observed.Violation {
			return observed.NewViolation(invariantWatchEnds, nil, "watch %d of %s (%s) is still open at the end, without permission", i, describeCaller(w.Caller), observed.FormatMessage(w.Request)).
				WithSubject(observed.Subject{Watches: []int{i}})
		}})
	}
}

func cancelReasonError(reason string) error {
	for _, err := range []error{rpctypes.ErrGRPCPermissionDenied, rpctypes.ErrGRPCInvalidAuthToken} {
		if reason == err.Error() {
			return err
		}
	}
	return rpctypes.ErrGRPCUserEmpty
}
