package client

import (
	"encoding/hex"
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/access"
	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/token"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// Passwords lists all passwords that users can have.
var Passwords = []string{"open", "sesame", "12345"}

// The privileged users. Both have all permissions that clients need, unless staff's are revoked.
const (
	RootUser  = "root"
	StaffUser = "staff"
)

// Guests are the users with few permissions.
var Guests = []string{"ann", "bob", "eve"}

// identity is the user that a client acts as. It sends its latest token, and logs in again when
// that is invalid. It is nil in runs without users.
type identity struct {
	run     *Clients
	rng     *prng.Source
	name    string
	current credential
	old     []credential
	// loginClient sends the logins. loginPending is set while one is scheduled or in flight.
	loginClient  *Client
	loginPending bool
	loginFailed  bool
	// unavailable is the member that failed the last login as unavailable, or nil.
	unavailable *cluster.Replica
}

// credential is a token and the caller that it identifies.
type credential struct {
	Token   string
	caller  model.Caller
	lastUse *int64 // simulated time of the last use, or of issue for a signed token; nil: no token
}

// ActAs gives a client a user, in runs that have any.
func (cl *Clients) ActAs(c *Connection, stream string, names ...string) {
	if !cl.Setup.Users {
		return
	}
	s := cl.World.Stream("identity " + stream)
	c.Who = &identity{run: cl, rng: s, name: names[s.Intn(len(names))]}
}

// Show returns the token for the next call, occasionally an old one.
func (i *identity) Show() credential {
	if i == nil {
		return credential{}
	}
	cred := i.current
	if n := len(i.old); n > 0 && !i.run.Healed && i.rng.Permille(40) {
		cred = i.old[i.rng.Intn(n)]
	}
	if cred.lastUse == nil {
		return cred
	}
	r := i.run
	if r.Now()-*cred.lastUse > int64(r.Setup.TokenTTL+tokenCheckDelay) {
		cred.caller.Revision = 0
	}
	return cred
}

const (
	// tokenSlack is how early a token may expire, as members count whole seconds.
	tokenSlack = 2 * time.Second
	// tokenCheckDelay is how long after a call's arrival the member may still check its token.
	tokenCheckDelay = 12 * time.Second
)

// recordUse records that a member sees the token. That extends its lifetime, unless it is signed.
func (c credential) recordUse(cl *Clients) {
	if c.lastUse != nil && !cl.Setup.SignedTokens {
		*c.lastUse = cl.Now()
	}
}

// tokenMayBeExpired reports whether a token may have expired by the simulated time at. A member
// knows only the uses that it has seen.
func (cl *Clients) tokenMayBeExpired(caller model.Caller, at int64) bool {
	issuedAt, known := cl.firstLogin[caller]
	expired := known && (at-issuedAt > int64(cl.Setup.TokenTTL-tokenSlack) || issuedAt <= cl.NewClusterAt)
	return skips.ExpiredToken.If(&cl.Counts, expired || caller.Revision == 0 && caller.User != "") ||
		skips.UnknownKey.If(&cl.Counts, cl.keyMayBeUnknown(caller))
}

// LogIn logs a client in, in runs with users, so that its next request is authenticated.
func (cl *Clients) LogIn(c *Client) bool {
	if !cl.Setup.Users {
		return true
	}
	loggedIn := false
	send := func() { c.Send(&pb.RangeRequest{Key: []byte(AuditKey)}) }
	c.Done = func(ok bool) {
		if loggedIn = ok; !ok {
			cl.World.After(200*time.Millisecond, world.Client, send)
		}
	}
	send()
	if !cl.Advance(cl.World.Now()+ServeWithin, func() bool { return loggedIn }) {
		cl.Failf("liveness", "client %d cannot log in within %v", c.ID, ServeWithin)
	}
	return loggedIn
}

// Heard schedules a login if err reports a missing or invalid token.
func (i *identity) Heard(err error) {
	if i == nil || i.loginPending || !isAnyOf(err, rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCUserEmpty) {
		return
	}
	i.loginPending = true
	i.scheduleLogin(100 * time.Millisecond)
}

func (i *identity) scheduleLogin(maxDelay time.Duration) {
	i.run.World.After(i.rng.Duration(0, maxDelay), world.Client, i.login)
}

// login authenticates with the latest password, or occasionally a random one.
func (i *identity) login() {
	r := i.run
	if r.HistoryFull() && !r.Healed {
		i.loginPending = false
		return
	}
	if i.loginClient == nil {
		i.loginClient = r.addAnonymous()
	}
	c := i.loginClient
	c.SwitchEndpoint()
	if r.Healed && c.At == i.unavailable {
		// A faulty leader may never reach this member. A real client logs in at the member that it
		// calls, so this one must not keep the clients of the others from being served.
		if voters := slices.DeleteFunc(r.Voters(), isAbsent); len(voters) > 0 {
			c.At = voters[(slices.Index(voters, c.At)+1)%len(voters)]
		}
	}
	req := &pb.AuthenticateRequest{Name: i.name, Password: r.Passwords[i.name]}
	guessPermille := 150
	if i.loginFailed {
		guessPermille = 500 // the last password change may have an unknown outcome
	}
	if i.rng.Permille(guessPermille) || req.Password == "" && i.loginFailed {
		req.Password = Passwords[i.rng.Intn(len(Passwords))]
	}
	var op int
	c.Done = func(ok bool) {
		o := &r.History[op]
		i.loginFailed = !ok
		i.unavailable = nil
		if !ok && (o.Err == nil || status.Code(o.Err) == codes.Unavailable) {
			i.unavailable = c.At
		}
		switch {
		case ok:
			i.old = append(i.old, i.current)
			token := o.Response.(*pb.AuthenticateResponse).GetToken()
			if r.tokenLastUse[token] == nil {
				r.tokenLastUse[token] = new(int64)
			}
			*r.tokenLastUse[token] = r.Now()
			i.current = credential{token, model.Caller{User: i.name, Revision: c.authRevision}, r.tokenLastUse[token]}
			if _, seen := r.firstLogin[i.current.caller]; !seen {
				r.firstLogin[i.current.caller] = int64(o.Call)
			}
		case !errors.Is(o.Err, rpctypes.ErrGRPCAuthNotEnabled) && status.Code(o.Err) != codes.Unknown:
			// Unknown: the user has no password
			i.scheduleLogin(time.Second)
			return
		}
		i.loginPending = false
	}
	op = c.Send(req)
}

// fakeSecrets is a deterministic and instant call.Secrets.
type fakeSecrets struct{ rng *prng.Source }

var _ call.Secrets = fakeSecrets{}

// Hash implements call.Secrets.
func (fakeSecrets) Hash(password string, _ []byte) ([]byte, error) {
	return []byte(model.HashPassword(password)), nil
}

// Matches implements call.Secrets.
func (fakeSecrets) Matches(hash []byte, password string) bool {
	return string(hash) == model.HashPassword(password)
}

// Refuse implements call.Secrets.
func (fakeSecrets) Refuse([]byte, string) {}

// IsCached implements call.Secrets.
func (fakeSecrets) IsCached([]byte, string) bool { return false }

// Key implements call.Secrets.
func (s fakeSecrets) Key() string {
	b := make([]byte, 16)
	_, _ = s.rng.Read(b) // it never fails
	return hex.EncodeToString(b)
}

// newAdmitter returns the Admitter of one process, which has its own token cache.
func (cl *Clients) newAdmitter(p *cluster.Process) *call.Admitter {
	if !cl.Setup.Users {
		return cl.Admitter
	}
	g := *cl.Admitter
	clock := func() time.Time { return time.Unix(1_800_000_000, 0).Add(cl.World.Now()) }
	simple := token.NewSimple(cl.Setup.Node.ClusterID, p.SigningKey, cl.Setup.TokenTTL, clock)
	g.Tokens = recordingTokens{simple, cl, p, p.Replica.Starts}
	g.Secrets = cl.secrets
	if cl.Setup.SignedTokens {
		signed, err := token.NewJWT(token.JWTOptions{Method: "HS256", Private: []byte("a key for simulated tokens"), TTL: cl.Setup.TokenTTL}, clock)
		if err != nil {
			panic("sim: no signed tokens: " + err.Error())
		}
		g.Tokens = signed
	}
	return &g
}

// callAuth is the caller and the access record of a call outside the operation history.
type callAuth struct {
	Who call.Caller // the caller, as the member sees it
	// Over records the call's outcome. Only its first use counts.
	Over func(err error)
	Call *access.Call // nil in a run without users
}

// Enter records a request's arrival at a member, for the access check. It runs in a turn.
func (c *Connection) Enter(process *cluster.Process, request proto.Message) callAuth {
	return c.EnterWith(c.Token(), process, request)
}

// EnterWith is Enter for a request whose stream has already sent its token.
func (c *Connection) EnterWith(cred credential, process *cluster.Process, request proto.Message) callAuth {
	r := c.Run
	if c.Who == nil {
		return callAuth{Who: call.Caller{Address: c.Address}, Over: func(error) {}}
	}
	cred.recordUse(r)
	rec := &access.Call{Client: c.ID, Caller: cred.caller, Request: request, From: appliedIndex(process.Member)}
	r.accesses = append(r.accesses, rec)
	return callAuth{Who: r.transport.caller(call.Caller{Token: cred.Token, Address: c.Address}), Call: rec, Over: func(err error) {
		if rec.At == 0 {
			rec.At, rec.To, rec.Err = r.Now(), appliedIndex(process.Member), err
		}
	}}
}

func appliedIndex(m *node.Member) uint64 {
	v := m.AcquireView()
	defer v.Release()
	index, _ := v.Applied()
	return index
}

// OfIdentity reports whether err is an authentication or permission error.
func OfIdentity(err error) bool {
	return isAnyOf(err, rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCUserEmpty, rpctypes.ErrGRPCPermissionDenied)
}

// isAnyOf reports whether err has the message of one of targets. It ignores the code, as the lock
// and election services use their own.
func isAnyOf(err error, targets ...error) bool {
	return err != nil && slices.ContainsFunc(targets, func(target error) bool { return rpctypes.ErrorDesc(target) == rpctypes.ErrorDesc(err) })
}

// Token returns the token of the call that the member is starting.
func (c *Connection) Token() credential { return c.Run.transport.credential(c.Who) }
