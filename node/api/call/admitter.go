package call

import (
	"errors"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Caller identifies the client of a call. The zero value is anonymous.
type Caller struct {
	// Caller is the identity in the client's certificate, if any. The admitter replaces it with the
	// Token's user.
	logentry.Caller
	// Token is the client's auth token, as returned by Authenticate.
	Token string
	// Address is the client's address, without the port. It identifies unauthenticated clients.
	Address string
	// InProcess marks a caller in the member's own process. Admitter.Admit does not apply to it.
	InProcess bool
	// RequiresLeader refuses the call if the member has no leader. The call first waits while the
	// member expects one (node.Status.ExpectsLeader).
	RequiresLeader bool
	// CrossesGaps is set by inspectpb.MetadataCrossGaps.
	CrossesGaps bool
	// AcceptsStale requests a snapshot without waiting for the writes that the member lacks.
	AcceptsStale bool
	// Retries reports that the client repeats a call at its next endpoint after ErrNotProposable.
	Retries bool
	// ClientLibrary is set for a watch stream.
	ClientLibrary ClientLibrary
	// Context is nil for a call that nothing cancels.
	Context Context
	// Pace yields the CPU during a search. If nil, a search never yields.
	Pace Pace
	// Copies is how many extra copies of an encoded response the transport holds, if it buffers it
	// whole, as for JSON. 0 means that it is streamed.
	Copies int64
	// Dedicated is set if the call runs on a goroutine that serves no other, even when it is not
	// offloaded.
	Dedicated bool
	// authenticated is set once the token has been checked. authErr is the result.
	authenticated bool
	// nested marks a call that another call makes.
	nested  bool
	authErr error
}

// Context is what a call knows of its transport and its client. Any goroutine may call it.
type Context interface {
	// Cancellation reports ErrClientGone or ErrClientDeadline.
	core.Cancellation
	// TimeLeft returns the time until the client's deadline, or 0 if there is none.
	TimeLeft() time.Duration
	// Draining returns an error if a Lock or Campaign must not wait for other clients, although its
	// own still awaits the result. The call then leaves the queue and fails with that error, unless
	// it gets the lock at once. Its cancel function ends only such a wait.
	Draining() error
	// Authenticated reports the user to whom the call's token was issued. It spares the request log
	// a second verification.
	Authenticated(user string)
}

// forNestedCalls returns the caller for nested calls. The outer call has already checked the leader
// requirement and the token.
func (c Caller) forNestedCalls() Caller {
	c.RequiresLeader = false
	c.authenticated = true
	c.authErr = nil
	c.nested = true
	c.Pace = nil // nested calls run on the event loop, and it belongs to the outer call's runner
	return c
}

// canceledErr returns why the client stopped waiting, or nil.
func (c *Caller) canceledErr() error {
	if c.Context == nil {
		return nil
	}
	return c.Context.Ended()
}

// Local is the member state that a call can read without waiting. Outside the event loop, any
// goroutine may call it.
type Local interface {
	// AcquireView returns a pinned view of the newest local state, which may be stale. The caller
	// releases it.
	AcquireView() *statemachine.View
	// Status returns the member's last published status.
	Status() node.Status
}

// Admitter admits and routes every API call: from gRPC, JSON, the lock and election services, or a
// simulated client. A call is a Unary (Pending), a Stream (Open), or a function that waits for
// other clients, such as Lock. admission.go lists the checks in order.
//
// A call is finally authorized (Unary.Authorize) by the state that it changes or reads. For a
// write, that is the state at its log index (statemachine/access.go). An admitted call can still be
// refused: by the member if too many requests are pending, and on apply during an alarm.
//
// An Admitter must not be modified once it is in use.
type Admitter struct {
	Limits Limits
	// Log, unless nil, reports that the quota is exceeded.
	Log port.Logger
	// OnCall, unless nil, is called for every call, before any check.
	OnCall func(caller Caller, method string)
	// Admit refuses the methods that a starting member does not serve yet. Nil admits all.
	Admit func(method string) error
	// Tokens issues and verifies auth tokens. If nil, tokens are ignored.
	Tokens Tokens
	// Secrets is needed by the calls that change or check passwords, and by AuthEnable.
	Secrets Secrets
	// Recorder, unless nil, provides this member's activity.
	Recorder Recorder
	// FilesMissing, unless nil, returns an error while the member cannot write because its files
	// are missing. Clients may be shown that error.
	FilesMissing func() error
}

// Tokens issues and verifies auth tokens (see package token). Any goroutine may call it.
type Tokens interface {
	// Issue returns a token for a user that was authenticated against v.
	Issue(v *statemachine.View, user string) (string, error)
	// Read returns a token's user, or the zero Caller if authentication is off. It fails with
	// ErrBehind if v is older than the token, or with ErrGRPCInvalidAuthToken.
	Read(v *statemachine.View, token string) (logentry.Caller, error)
	// UsesSharedKey reports whether View.TokenKey signs the tokens that v accepts.
	UsesSharedKey(v *statemachine.View) bool
}

// Secrets provides the operations that need randomness, or are too slow for the event loop. Any
// goroutine may call it.
type Secrets interface {
	// Hash returns a password hash that is expensive to reverse. It returns current, which may be
	// nil, if that is such a hash of the same password.
	Hash(password string, current []byte) ([]byte, error)
	// Matches reports whether password has that hash. An empty hash never matches.
	Matches(hash []byte, password string) bool
	// IsCached cheaply reports whether Matches has already accepted this hash and password.
	IsCached(hash []byte, password string) bool
	// Refuse takes as long as Matches does for a hash and a wrong password.
	Refuse(hash []byte, password string)
	// Key returns a random secret key.
	Key() string
}

// ErrBehind reports that a token is newer than the member's state. The caller should catch up by a
// linearizable read, and retry.
var ErrBehind = status.Error(codes.Unavailable, "detcd: the member does not know yet what the token rests on; try again")

var (
	markNoLeader = mark.Rare("a call is refused, as its member knows of no leader")
	markLearner  = mark.New("a learner refuses a call")
	markCorrupt  = mark.Staged("a member whose state is known to be corrupt refuses a call")
)

// checkMember checks that the member can serve the call. If awaitLeader is true, the call must
// first wait for a leader (Replica.AwaitLeader).
func (g *Admitter) checkMember(caller Caller, s *node.Status, method string, callScope scope,
	learnerServes bool) (awaitLeader bool, _ error) {
	if g.OnCall != nil {
		g.OnCall(caller, method)
	}
	if g.Admit != nil && !caller.InProcess {
		if err := g.Admit(method); err != nil {
			return false, err
		}
	}
	if s.Corrupt && callScope == scopeData {
		markCorrupt.Hit()
		if s.Failed != nil {
			return false, core.ErrNotProposable // so that clients fail over
		}
		return false, rpctypes.ErrGRPCCorrupt
	}
	if s.Follow.Phase == logentry.Copying && callScope != scopeStatus {
		return false, statemachine.ErrCopying
	}
	if s.Learner && !learnerServes {
		markLearner.Hit()
		return false, rpctypes.ErrGRPCNotSupportedForLearner
	}
	if !caller.RequiresLeader || s.Leader != 0 {
		return false, nil
	}
	if s.ExpectsLeader {
		return true, nil
	}
	markNoLeader.Hit()
	return false, rpctypes.ErrGRPCNoLeader
}

var markTokenAhead = mark.Rare("a member receives a token that is newer than its state")

// authenticate sets caller to the token's user. It also updates the caller's auth revision: a token
// that is valid in this state is as good as a new one. A batch thus has few distinct callers.
// caughtUp means that the member has applied all writes acknowledged before the call, so no valid
// token can be newer.
func (g *Admitter) authenticate(caller *Caller, member Local, caughtUp bool) error {
	if caller.authenticated || caller.Token == "" || g.Tokens == nil {
		return caller.authErr
	}
	v := member.AcquireView()
	defer v.Release()
	user, err := g.Tokens.Read(v, caller.Token)
	if errors.Is(err, ErrBehind) {
		markTokenAhead.Hit()
		if on, _ := v.Auth(); caughtUp && on {
			return rpctypes.ErrGRPCInvalidAuthToken // its auth revision does not exist
		} else if caughtUp {
			return nil
		}
	}
	if err != nil {
		return err
	}
	if user != (logentry.Caller{}) {
		if caller.Context != nil {
			caller.Context.Authenticated(user.User)
		}
		if err := v.Access(user).Known(); err != nil {
			return err
		}
		_, user.AuthRevision = v.Auth()
	}
	caller.Caller = user
	return nil
}

// Preauthenticate authenticates a call before it starts on the event loop, which has no time to
// verify signatures. Admission later uses the result. If behind is true, the member must catch up
// by a linearizable read, and Preauthenticate be called again with caughtUp set.
func (g *Admitter) Preauthenticate(
	caller Caller, member Local, caughtUp bool,
) (_ Caller, behind bool) {
	err := g.authenticate(&caller, member, caughtUp)
	if errors.Is(err, ErrBehind) {
		return caller, true
	}
	caller.authenticated = true
	caller.authErr = err
	return caller, false
}

// markFilesMissing is staged, as the simulator never deletes a running member's files.
var markFilesMissing = mark.Staged("a member whose files are missing refuses a write")

// checkWritable refuses a write if the member cannot write its files. The request was not proposed,
// so clients may safely retry, at another voter if there is one. The retry or cleanup of a lock or
// campaign (exemptReplica) proceeds, as another member may still write it.
func (g *Admitter) checkWritable(kind Kind, member Local) error {
	if g.FilesMissing == nil || kind != Propose && kind != ChangeMembers && kind != ReleaseSpace {
		return nil
	}
	if _, exempt := member.(exemptReplica); exempt {
		return nil
	}
	writeErr := g.FilesMissing()
	if writeErr == nil {
		return nil
	}
	markFilesMissing.Hit()
	v, self := member.AcquireView(), uint64(member.Status().ID)
	defer v.Release()
	otherVoter := func(m logentry.MemberInfo) bool { return m.ID != self && m.Votes() }
	if kind != ReleaseSpace && slices.ContainsFunc(v.Members(), otherVoter) {
		return core.ErrNotProposable
	}
	return status.Error(codes.Unavailable, "detcd: "+writeErr.Error())
}

var markShadowRefuses = mark.Rare("a shadow refuses a write")

// checkShadowWrite refuses writes that belong to a shadow's source. Apply would refuse them too,
// except renewals, which bypass the log.
func checkShadowWrite(need *Need, member Local) error {
	if need.Kind != Renew && (need.Kind != Propose || !logentry.BelongsToSource(need.Request)) {
		return nil
	}
	v := member.AcquireView()
	defer v.Release()
	if f := v.Following(); f.Phase.Follows() {
		markShadowRefuses.Hit()
		return f.RefusesWrites()
	}
	return nil
}

func (g *Admitter) warn(msg string, kv ...any) {
	if g.Log != nil {
		g.Log.Log(port.Warn, msg, kv...)
	}
}

// authenticateOuter authenticates a call that is not a Unary. It returns the caller for the nested
// calls, which are authorized individually.
func (g *Admitter) authenticateOuter(caller Caller, member Local) (Caller, error) {
	if err := g.authenticate(&caller, member, false); err != nil {
		return caller, err
	}
	return caller.forNestedCalls(), nil
}

// admit admits a lock or election call on the event loop. validationErr is the request's own
// validation error, if any; the nested calls check the rest. next receives their caller, or an
// error: at once, or in a later turn if the call waits for a leader.
func (g *Admitter) admit(caller Caller, m Replica, method string, validationErr error, next func(Caller, error)) {
	proceed := func(err error) {
		if err == nil {
			err = validationErr
		}
		if err != nil {
			next(caller, err)
			return
		}
		next(g.authenticateOuter(caller, m))
	}
	s := m.Status()
	awaitLeader, err := g.checkMember(caller, &s, method, scopeData, false)
	if err == nil && s.Health.Cause == node.DiskFull {
		proceed(core.ErrNotProposable)
		return
	}
	if awaitLeader {
		m.AwaitLeader(proceed)
		return
	}
	proceed(err)
}

// Stream defines a streaming call that may last as long as its client wants.
type Stream struct {
	// Method is the full gRPC method name.
	Method string
	// ServedByLearners is set if learners serve the stream.
	ServedByLearners bool
	// Anonymous opens the stream without checking the token.
	Anonymous bool
}

// Open admits a stream. It returns the caller for the stream's requests.
func (g *Admitter) Open(caller Caller, member Local, s *Stream) (Caller, error) {
	memberStatus := member.Status()
	if _, err := g.checkMember(caller, &memberStatus, s.Method, scopeData,
		s.ServedByLearners); err != nil {
		return caller, err
	}
	if s.Anonymous {
		caller.RequiresLeader = false // already checked
		return caller, nil
	}
	return g.authenticateOuter(caller, member)
}

// The reasons why a client stops waiting, as passed in Result.Err. CancellationError converts them
// to the error for the client.
var (
	ErrClientGone     = errors.New("the client canceled the request")
	ErrClientDeadline = errors.New("the client's deadline was exceeded")
)

// CancellationError converts ErrClientGone and ErrClientDeadline to gRPC errors, and returns other
// errors unchanged. For a proposal, whose outcome is unknown, etcd has special errors.
func CancellationError(err error, kind Kind) error {
	if kind == ChangeMembers {
		kind = Propose
	}
	canceled, timedOut := errors.Is(err, ErrClientGone), errors.Is(err, ErrClientDeadline)
	switch {
	case canceled && kind == Propose:
		return rpctypes.ErrGRPCCanceled
	case timedOut && kind == Propose:
		return rpctypes.ErrGRPCTimeout
	case canceled:
		return status.Error(codes.Canceled, "context canceled")
	case timedOut:
		return status.Error(codes.DeadlineExceeded, "context deadline exceeded")
	}
	return err
}

// CancellationErrorForOthers is CancellationError for a call that waits for other clients. The
// client's timer races with the member's, so both must give the same error.
func CancellationErrorForOthers(err error) error {
	if errors.Is(err, ErrClientDeadline) {
		return CancellationError(err, Linearize)
	}
	return CancellationError(err, Propose)
}
