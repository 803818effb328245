package call

import (
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Caller is who makes a call. The zero value is nobody.
type Caller struct {
	// Caller is who a certificate says it is, if there is one. The gate puts the user here whose the Token is.
	statemachine.Caller
	// Token is what the client proves with who it is: what Authenticate has answered.
	Token string
	// Address is where the client is, without its port. Who has not proved who it is counts by that.
	Address string
	// RequiresLeader says that the client wants no answer from a member that knows of no leader.
	// Its call waits for one, for as long as the member expects one (node.Status.ExpectsLeader).
	// Then it is refused.
	RequiresLeader bool
	// Retries reports that the client repeats a call at its next endpoint after ErrElsewhere.
	Retries bool
	// Patience ends with ErrClientGone or ErrClientLate; nil: it never does.
	Patience node.Patience
	// Pace lets others go on during a search; nil: it goes on without a break.
	Pace Pace
	// Copies is how many more times its encoded size a response takes if the transport buffers it
	// whole, as for JSON. 0 means that it leaves as it is encoded.
	Copies int64
	// authenticated: it has been found out already whose the token is; unproved is why nobody's, or nil.
	authenticated bool
	// nested marks a call that another call makes.
	nested  bool
	authErr error
}

// forNestedCalls is the caller of the calls that a call makes on its way. The client's condition was checked as the first one entered, and who the caller is, too.
func (c Caller) forNestedCalls() Caller {
	c.RequiresLeader, c.authenticated, c.authErr = false, true, nil
	c.nested = true
	return c
}

// canceledErr says why the client waits no longer; nil: it waits.
func (c *Caller) canceledErr() error {
	if c.Patience == nil {
		return nil
	}
	return c.Patience.Ended()
}

// Local is what a call can have of its member at once. Any goroutine may call it, where the member is not within its turns.
type Local interface {
	// AcquireView returns a pinned view of the newest state at hand, which may be old. The caller releases it.
	AcquireView() *statemachine.View
	// Status returns what the member said of itself last.
	Status() node.Status
}

// Gate is where every call of the API enters, whatever it came through: gRPC, JSON, the services for
// locks and elections, or a simulated client. A call is a Unary (Pending), a Stream (Open), or a
// function that waits for others, such as Lock. admission.go lists the checks in order.
//
// A call is finally authorized (Unary.May) by the state that it takes effect in, or is answered
// from. For a write that is its place in the log (statemachine/access.go). Two more refusals follow
// admission: the member's, when too many requests wait in it, and the log's, during an alarm.
//
// A Gate must not be changed once calls pass it.
type Gate struct {
	Limits Limits
	// Log is told when the quota is used up. Nil: nobody is.
	Log port.Logger
	// Entered is told of every call as it comes, before anything is decided on it. Nil: nobody is.
	Entered func(caller Caller, method string)
	// Admit refuses the methods that a starting member does not serve yet. Nil admits all.
	Admit func(method string) error
	// Tokens reads and makes what clients prove with who they are. Nil: no client has any.
	Tokens Tokens
	// Secrets is needed by the calls that change passwords, check them, and switch authentication on.
	Secrets Secrets
	// Memory, unless nil, can refuse large responses and new watches. detcd uses serve.Budget.
	Memory Memory
	// Recorder tells how this member does. Nil: nobody can say.
	Recorder Recorder
	// Astray says why this member can write nothing any more, in words for clients; nil: it can.
	// Nil: it always can.
	Astray func() error
}

// Tokens are what clients prove with who they are (see package token). Any goroutine may call it.
type Tokens interface {
	// Issue makes a token for a user who has proved by v who it is.
	Issue(v *statemachine.View, user string) (string, error)
	// Read says whose a token is; nobody's, while authentication is off. It fails with ErrBehind where v is older than the token, and with ErrGRPCInvalidAuthToken.
	Read(v *statemachine.View, token string) (statemachine.Caller, error)
}

// Secrets is what needs chance, and more time than a turn has. Any goroutine may call it.
type Secrets interface {
	// Hash makes a hash of a password, which is slow to find the password from.
	Hash(password string) ([]byte, error)
	// Matches says whether a password has that hash. No password has an empty one.
	Matches(hash []byte, password string) bool
	// Knows says at once that Matches has found a password to have that hash.
	Knows(hash []byte, password string) bool
	// Refuse takes as long as Matches does for a hash and a wrong password.
	Refuse(hash []byte, password string)
	// Key makes a key that nobody can guess.
	Key() string
}

// ErrBehind is about a token that is newer than what the member knows. Whoever carries the call has the member catch up by a linearized read, and asks again.
var ErrBehind = status.Error(codes.Unavailable, "detcd: the member does not know yet what the token rests on; try again")

var (
	markNoLeader = mark.Rare("a call is refused, as its member knows of no leader")
	markLearner  = mark.New("a learner refuses a call")
	markCorrupt  = mark.Staged("a member whose state is known to be corrupt refuses a call")
)

// checkMember checks the member. learners says that learners serve the call. Where the call is to wait
// for a leader (Replica.AwaitLeader) before it goes on, awaits is true.
func (g *Gate) checkMember(caller Caller, s *node.Status, method string, callScope scope,
	learnerServes bool) (awaitLeader bool, _ error) {
	if g.Entered != nil {
		g.Entered(caller, method)
	}
	if g.Admit != nil {
		if err := g.Admit(method); err != nil {
			return false, err
		}
	}
	if s.Corrupt && callScope == scopeData {
		markCorrupt.Hit()
		if s.Failed != nil {
			return false, node.ErrElsewhere // so that clients go to the others by themselves
		}
		return false, rpctypes.ErrGRPCCorrupt
	}
	if s.Follow.Phase == statemachine.Copying && callScope != scopeStatus {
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

var markTokenAhead = mark.Rare("a member is shown a token that is newer than its state")

// authenticate finds whose the token is. For the calls that go through the log it also brings the caller up to date: a proof that is valid by this member's state
// is as good as a new one. So the callers of a batch are few. level says that the member holds everything that was acknowledged before the call: then no token can be newer.
func (g *Gate) authenticate(caller *Caller, member Local, caughtUp bool) error {
	if caller.authenticated || caller.Token == "" || g.Tokens == nil {
		return caller.authErr
	}
	v := member.AcquireView()
	defer v.Release()
	user, err := g.Tokens.Read(v, caller.Token)
	if errors.Is(err, ErrBehind) {
		markTokenAhead.Hit()
		if on, _ := v.Auth(); caughtUp && on {
			return rpctypes.ErrGRPCInvalidAuthToken // it rests on what there is not
		} else if caughtUp {
			return nil
		}
	}
	if err != nil {
		return err
	}
	if user != (statemachine.Caller{}) {
		if err := v.Access(user).Known(); err != nil {
			return err
		}
		_, user.AuthRevision = v.Auth()
	}
	caller.Caller = user
	return nil
}

// Prove authenticates ahead, for a call that begins in one of the member's turns: there is no time there to look at signatures. What it has found counts once the step comes. behind
// says that the member must catch up first, by a linearized read; level, that it has done so.
func (g *Gate) Prove(caller Caller, member Local, caughtUp bool) (_ Caller, behind bool) {
	err := g.authenticate(&caller, member, caughtUp)
	if errors.Is(err, ErrBehind) {
		return caller, true
	}
	caller.authenticated, caller.authErr = true, err
	return caller, false
}

// markFilesMissing is out of the simulator's reach: nobody deletes files there while a member runs.
var markFilesMissing = mark.Staged("a member whose files went away refuses a write")

// checkWritable refuses what would have to be written by a member that can't. The request has not
// left it, so clients may safely make it again. They do so at another member if there is one that
// votes. What ends something that was begun before goes on: another member may still write it.
func (g *Gate) checkWritable(kind Kind, member Local) error {
	if g.Astray == nil || kind != Propose && kind != ChangeMembers && kind != Tidy {
		return nil
	}
	if _, exempt := member.(exemptReplica); exempt {
		return nil
	}
	writeErr := g.Astray()
	if writeErr == nil {
		return nil
	}
	markFilesMissing.Hit()
	v, self := member.AcquireView(), uint64(member.Status().ID)
	defer v.Release()
	otherVoter := func(m statemachine.MemberInfo) bool { return m.ID != self && m.Votes() }
	if kind != Tidy && slices.ContainsFunc(v.Members(), otherVoter) {
		return node.ErrElsewhere
	}
	return status.Error(codes.Unavailable, "detcd: "+writeErr.Error())
}

var markShadowRefuses = mark.Rare("a shadow refuses a write")

// checkShadowWrite refuses what belongs to a shadow's source. The log would refuse it, too, but for a
// renewal, which does not go there.
func checkShadowWrite(need *Need, member Local) error {
	if need.Kind != Renew && (need.Kind != Propose || !statemachine.BelongsToSource(need.Request)) {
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

func (g *Gate) warn(msg string, kv ...any) {
	if g.Log != nil {
		g.Log.Log(port.Warn, msg, kv...)
	}
}

// authenticateOuter authenticates a call that is no Unary. It returns the caller of the calls that this one makes on its way, each of which is judged.
func (g *Gate) authenticateOuter(caller Caller, member Local) (Caller, error) {
	if err := g.authenticate(&caller, member, false); err != nil {
		return caller, err
	}
	return caller.forNestedCalls(), nil
}

// admit takes a call that waits for others through the gate, in a turn. shape is what is wrong with
// its request, if anything is; the rest of that, those calls judge that it makes on its way. then
// is given the caller of these, or the call's error: at once, or in a later turn where the call
// waits for a leader.
func (g *Gate) admit(caller Caller, m Replica, method string, validationErr error, next func(Caller, error)) {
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
	if awaitLeader {
		m.AwaitLeader(proceed)
		return
	}
	proceed(err)
}

// Stream is a kind of stream that goes on for as long as its client likes.
type Stream struct {
	// Method is its full name in gRPC.
	Method string
	// Learners says that learners serve it.
	Learners bool
	// Anonymous says that the stream opens for everybody, whatever its token is worth.
	Anonymous bool
	// Bytes is what a stream may take of the memory, if it can be refused for that.
	Bytes int64
}

// Open admits a stream. It returns the caller of what the stream's messages ask for.
func (g *Gate) Open(caller Caller, member Local, s *Stream) (Caller, error) {
	memberStatus := member.Status()
	if _, err := g.checkMember(caller, &memberStatus, s.Method, scopeData, s.Learners); err != nil {
		return caller, err
	}
	if err := g.checkStreamMemory(s); err != nil {
		return caller, err
	}
	if s.Anonymous {
		caller.RequiresLeader = false // the condition was checked
		return caller, nil
	}
	return g.authenticateOuter(caller, member)
}

// The end of a client's patience, as whoever waits for a call reports it (Result.Err). What the client is told depends on what was waited for.
var (
	ErrClientGone = errors.New("the client canceled the request")
	ErrClientLate = errors.New("the client's deadline was exceeded")
)

// Impatient is what a client is told that waited no longer; other errors are told as they are. Where the log was waited for, etcd has errors of its own: nobody
// knows whether the request was applied.
func Impatient(err error, kind Kind) error {
	if kind == ChangeMembers {
		kind = Propose
	}
	gone, late := errors.Is(err, ErrClientGone), errors.Is(err, ErrClientLate)
	switch {
	case gone && kind == Propose:
		return rpctypes.ErrGRPCCanceled
	case late && kind == Propose:
		return rpctypes.ErrGRPCTimeout
	case gone:
		return status.Error(codes.Canceled, "context canceled")
	case late:
		return status.Error(codes.DeadlineExceeded, "context deadline exceeded")
	}
	return err
}

// ImpatientForOthers is Impatient for a call that waits for other clients. The client's clock and the member's run beside each other there: whichever is first, it is
// the same word.
func ImpatientForOthers(err error) error {
	if errors.Is(err, ErrClientLate) {
		return Impatient(err, Linearize)
	}
	return Impatient(err, Propose)
}
