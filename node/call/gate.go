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
	// known: it has been found out already whose the token is; unproved is why nobody's, or nil.
	known bool
	// inner marks a call that another call makes.
	inner    bool
	unproved error
}

// inside is the caller of the calls that a call makes on its way. The client's condition was checked as the first one entered, and who the caller is, too.
func (c Caller) inside() Caller {
	c.RequiresLeader, c.known, c.unproved = false, true, nil
	c.inner = true
	return c
}

// gone says why the client waits no longer; nil: it waits.
func (c *Caller) gone() error {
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
	Entered func(who Caller, method string)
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

// enter checks the member. learners says that learners serve the call. Where the call is to wait
// for a leader (Replica.AwaitLeader) before it goes on, awaits is true.
func (g *Gate) enter(who Caller, s *node.Status, method string, touches scope,
	learners bool) (awaits bool, _ error) {
	if g.Entered != nil {
		g.Entered(who, method)
	}
	if g.Admit != nil {
		if err := g.Admit(method); err != nil {
			return false, err
		}
	}
	if s.Corrupt && touches == scopeData {
		markCorrupt.Hit()
		if s.Failed != nil {
			return false, node.ErrElsewhere // so that clients go to the others by themselves
		}
		return false, rpctypes.ErrGRPCCorrupt
	}
	if s.Follow.Phase == statemachine.Copying && touches != scopeStatus {
		return false, statemachine.ErrCopying
	}
	if s.Learner && !learners {
		markLearner.Hit()
		return false, rpctypes.ErrGRPCNotSupportedForLearner
	}
	if !who.RequiresLeader || s.Leader != 0 {
		return false, nil
	}
	if s.ExpectsLeader {
		return true, nil
	}
	markNoLeader.Hit()
	return false, rpctypes.ErrGRPCNoLeader
}

var markBehind = mark.Rare("a member is shown a token that is newer than its state")

// know finds whose the token is. For the calls that go through the log it also brings the caller up to date: a proof that is valid by this member's state
// is as good as a new one. So the callers of a batch are few. level says that the member holds everything that was acknowledged before the call: then no token can be newer.
func (g *Gate) know(who *Caller, at Local, level bool) error {
	if who.known || who.Token == "" || g.Tokens == nil {
		return who.unproved
	}
	v := at.AcquireView()
	defer v.Release()
	got, err := g.Tokens.Read(v, who.Token)
	if errors.Is(err, ErrBehind) {
		markBehind.Hit()
		if on, _ := v.Auth(); level && on {
			return rpctypes.ErrGRPCInvalidAuthToken // it rests on what there is not
		} else if level {
			return nil
		}
	}
	if err != nil {
		return err
	}
	if got != (statemachine.Caller{}) {
		if err := v.Access(got).Known(); err != nil {
			return err
		}
		_, got.AuthRevision = v.Auth()
	}
	who.Caller = got
	return nil
}

// Prove authenticates ahead, for a call that begins in one of the member's turns: there is no time there to look at signatures. What it has found counts once the step comes. behind
// says that the member must catch up first, by a linearized read; level, that it has done so.
func (g *Gate) Prove(who Caller, at Local, level bool) (_ Caller, behind bool) {
	err := g.know(&who, at, level)
	if errors.Is(err, ErrBehind) {
		return who, true
	}
	who.known, who.unproved = true, err
	return who, false
}

// markAstray is out of the simulator's reach: nobody deletes files there while a member runs.
var markAstray = mark.Staged("a member whose files went away refuses a write")

// refuseWrite refuses what would have to be written by a member that can't. The request has not
// left it, so clients may safely make it again. They do so at another member if there is one that
// votes. What ends something that was begun before goes on: another member may still write it.
func (g *Gate) refuseWrite(way Kind, at Local) error {
	if g.Astray == nil || way != Propose && way != ChangeMembers && way != Tidy {
		return nil
	}
	if _, owed := at.(owing); owed {
		return nil
	}
	why := g.Astray()
	if why == nil {
		return nil
	}
	markAstray.Hit()
	v, self := at.AcquireView(), uint64(at.Status().ID)
	defer v.Release()
	otherVoter := func(m statemachine.MemberInfo) bool { return m.ID != self && m.Votes() }
	if way != Tidy && slices.ContainsFunc(v.Members(), otherVoter) {
		return node.ErrElsewhere
	}
	return status.Error(codes.Unavailable, "detcd: "+why.Error())
}

var markShadowRefuses = mark.Rare("a shadow refuses a write")

// refuseInShadow refuses what belongs to a shadow's source. The log would refuse it, too, but for a
// renewal, which does not go there.
func refuseInShadow(need *Need, at Local) error {
	if need.Kind != Renew && (need.Kind != Propose || !statemachine.BelongsToSource(need.Request)) {
		return nil
	}
	v := at.AcquireView()
	defer v.Release()
	if f := v.Following(); f.Phase.Follows() {
		markShadowRefuses.Hit()
		return f.RefusesWrites()
	}
	return nil
}

func (g *Gate) log(msg string, kv ...any) {
	if g.Log != nil {
		g.Log.Log(port.Warn, msg, kv...)
	}
}

// pass authenticates a call that is no Unary. It returns the caller of the calls that this one makes on its way, each of which is judged.
func (g *Gate) pass(who Caller, at Local) (Caller, error) {
	if err := g.know(&who, at, false); err != nil {
		return who, err
	}
	return who.inside(), nil
}

// admit takes a call that waits for others through the gate, in a turn. shape is what is wrong with
// its request, if anything is; the rest of that, those calls judge that it makes on its way. then
// is given the caller of these, or the call's error: at once, or in a later turn where the call
// waits for a leader.
func (g *Gate) admit(who Caller, m Replica, method string, shape error, then func(Caller, error)) {
	goOn := func(err error) {
		if err == nil {
			err = shape
		}
		if err != nil {
			then(who, err)
			return
		}
		then(g.pass(who, m))
	}
	s := m.Status()
	awaits, err := g.enter(who, &s, method, scopeData, false)
	if awaits {
		m.AwaitLeader(goOn)
		return
	}
	goOn(err)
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
func (g *Gate) Open(who Caller, at Local, s *Stream) (Caller, error) {
	now := at.Status()
	if _, err := g.enter(who, &now, s.Method, scopeData, s.Learners); err != nil {
		return who, err
	}
	if err := g.roomForStream(s); err != nil {
		return who, err
	}
	if s.Anonymous {
		who.RequiresLeader = false // the condition was checked
		return who, nil
	}
	return g.pass(who, at)
}

// The end of a client's patience, as whoever waits for a call reports it (Result.Err). What the client is told depends on what was waited for.
var (
	ErrClientGone = errors.New("the client canceled the request")
	ErrClientLate = errors.New("the client's deadline was exceeded")
)

// Impatient is what a client is told that waited no longer; other errors are told as they are. Where the log was waited for, etcd has errors of its own: nobody
// knows whether the request was applied.
func Impatient(err error, way Kind) error {
	if way == ChangeMembers {
		way = Propose
	}
	gone, late := errors.Is(err, ErrClientGone), errors.Is(err, ErrClientLate)
	switch {
	case gone && way == Propose:
		return rpctypes.ErrGRPCCanceled
	case late && way == Propose:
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
