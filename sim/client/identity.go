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
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/token"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// Passwords are those that anybody ever has.
var Passwords = []string{"open", "sesame", "12345"}

// The users of a run. Root and staff may do everything that clients do, if nobody takes it away from staff; the others may do this and that.
const (
	RootUser  = "root"
	StaffUser = "staff"
)

// Guests are the users with few rights.
var Guests = []string{"ann", "bob", "eve"}

// identity is a user that a client acts as: it shows the token that it was given last, and logs in again where that is void. Nil: the run has no users.
type identity struct {
	run    *Clients
	chance *prng.Source
	name   string
	now    proof
	old    []proof
	// logins makes the logins. busy: one is under way, or comes soon.
	logins *Client
	busy   bool
	// refused: the last login had no success.
	refused bool
	// unavailable is the member that failed the last login as unavailable, or nil.
	unavailable *cluster.Seat
}

// proof is a token, and what it proves.
type proof struct {
	Token string
	by    model.Caller
	since *int64 // true time of its last use, or of its first where that is what counts; nil: there is no token
}

// ActAs gives a client a user, in runs that have any.
func (r *Clients) ActAs(c *Connection, stream string, names ...string) {
	if !r.Setup.Users {
		return
	}
	s := r.World.Stream("identity " + stream)
	c.Who = &identity{run: r, chance: s, name: names[s.Intn(len(names))]}
}

// Show is the token that a client sends with a call: at times an old one.
func (i *identity) Show() proof {
	if i == nil {
		return proof{}
	}
	p := i.now
	if n := len(i.old); n > 0 && !i.run.Healed && i.chance.Permille(40) {
		p = i.old[i.chance.Intn(n)]
	}
	if p.since == nil {
		return p
	}
	r := i.run
	if r.Now()-*p.since > int64(r.Setup.TokenTTL+tokenAwaited) {
		p.by.Revision = 0
	}
	return p
}

const (
	// tokenSlack is how much shorter than it should a token may last: members count whole seconds.
	tokenSlack = 2 * time.Second
	// tokenAwaited is how long after a call has come its member may still look at the token.
	tokenAwaited = 12 * time.Second
)

// arrives notes that a member sees the token. It lasts for longer then, unless it says itself when it ends.
func (p proof) arrives(r *Clients) {
	if p.since != nil && !r.Setup.SignedTokens {
		*p.since = r.Now()
	}
}

// ranOut says whether a token may have run out by a true time. A member knows only of the uses that it has seen.
func (r *Clients) ranOut(by model.Caller, at int64) bool {
	made, known := r.proved[by]
	old := known && (at-made > int64(r.Setup.TokenTTL-tokenSlack) || made <= r.Refounded)
	return verdict.ExpiredToken.If(&r.Counts, old || by.Revision == 0 && by.User != "")
}

// Introduce has a client log in, where there are users, so that its next request is not refused for that.
func (r *Clients) Introduce(c *Client) bool {
	if !r.Setup.Users {
		return true
	}
	known := false
	ask := func() { c.Send(&pb.RangeRequest{Key: []byte(AuditKey)}, "a") }
	c.Done = func(ok bool) {
		if known = ok; !ok {
			r.World.After(200*time.Millisecond, world.Client, ask)
		}
	}
	ask()
	if !r.Advance(r.World.Now()+ServeWithin, func() bool { return known }) {
		r.Failf("liveness", "client %d cannot log in within %v", c.ID, ServeWithin)
	}
	return known
}

// Heard has the client log in where it was told that it is nobody.
func (i *identity) Heard(err error) {
	if i == nil || i.busy || !isOne(err, rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCUserEmpty) {
		return
	}
	i.busy = true
	i.loginWithin(100 * time.Millisecond)
}

func (i *identity) loginWithin(most time.Duration) {
	i.run.World.After(i.chance.Duration(0, most), world.Client, i.login)
}

// login shows a password: the one that the administrator has set last, or at times another one.
func (i *identity) login() {
	r := i.run
	if r.HistoryFull() && !r.Healed {
		i.busy = false
		return
	}
	if i.logins == nil {
		i.logins = r.addNobody()
	}
	c := i.logins
	c.Move()
	if r.Healed && c.At == i.unavailable {
		// A faulty leader may never reach this member. A real client logs in at the member that it
		// calls, so this one must not keep the clients of the others from being served.
		if voters := slices.DeleteFunc(r.Voters(), isAbsent); len(voters) > 0 {
			c.At = voters[(slices.Index(voters, c.At)+1)%len(voters)]
		}
	}
	ask := &pb.AuthenticateRequest{Name: i.name, Password: r.Passwords[i.name]}
	guess := 150
	if i.refused {
		guess = 500 // nobody may know whether the last change of the password had an effect
	}
	if i.chance.Permille(guess) || ask.Password == "" {
		ask.Password = Passwords[i.chance.Intn(len(Passwords))]
	}
	var op int
	c.Done = func(ok bool) {
		o := &r.History[op]
		i.refused = !ok
		i.unavailable = nil
		if !ok && (o.Err == nil || status.Code(o.Err) == codes.Unavailable) {
			i.unavailable = c.At
		}
		switch {
		case ok:
			i.old = append(i.old, i.now)
			token := o.Response.(*pb.AuthenticateResponse).GetToken()
			if r.tokens[token] == nil {
				r.tokens[token] = new(int64)
			}
			*r.tokens[token] = r.Now()
			i.now = proof{token, model.Caller{User: i.name, Revision: c.authRevision}, r.tokens[token]}
			if _, before := r.proved[i.now.by]; !before {
				r.proved[i.now.by] = int64(o.Call)
			}
		case !errors.Is(o.Err, rpctypes.ErrGRPCAuthNotEnabled) && status.Code(o.Err) != codes.Unknown: // the user has no password
			i.loginWithin(time.Second)
			return
		}
		i.busy = false
	}
	op = c.Send(ask, "")
}

// secrets is the part of the gate that needs chance and time. Here it needs neither.
type secrets struct{ keys *prng.Source }

var _ call.Secrets = secrets{}

// Hash implements call.Secrets.
func (secrets) Hash(password string) ([]byte, error) { return []byte(model.HashOf(password)), nil }

// Matches implements call.Secrets.
func (secrets) Matches(hash []byte, password string) bool {
	return string(hash) == model.HashOf(password)
}

// Refuse implements call.Secrets.
func (secrets) Refuse([]byte, string) {}

// Knows implements call.Secrets.
func (secrets) Knows([]byte, string) bool { return false }

// Key implements call.Secrets.
func (s secrets) Key() string {
	b := make([]byte, 16)
	_, _ = s.keys.Read(b) // it never fails
	return hex.EncodeToString(b)
}

// newGate is the gate of one life of a member: it knows of the tokens that it has seen.
func (r *Clients) newGate() *call.Gate {
	if !r.Setup.Users {
		return r.Gate
	}
	g := *r.Gate
	today := func() time.Time { return time.Unix(1_800_000_000, 0).Add(r.World.Now()) }
	g.Tokens, g.Secrets = token.NewSimple(r.Setup.Node.ClusterID, r.Setup.TokenTTL, today), r.secrets
	if r.Setup.SignedTokens {
		signed, err := token.NewJWT(token.JWTOptions{Method: "HS256", Private: []byte("a key for simulated tokens"), TTL: r.Setup.TokenTTL}, today)
		if err != nil {
			panic("sim: no signed tokens: " + err.Error())
		}
		g.Tokens = signed
	}
	return &g
}

// entrance is how a call that is not in the history comes into a member, in a turn.
type entrance struct {
	Who call.Caller
	// Over notes what came of the call. The first word counts.
	Over func(err error)
	Call *access.Call // nil in a run without users
}

// Enter takes a request to a member.
func (c *Connection) Enter(at *cluster.Process, request proto.Message) entrance {
	return c.EnterWith(c.Shown(), at, request)
}

// EnterWith is Enter for a request whose stream has shown its token already.
func (c *Connection) EnterWith(p proof, at *cluster.Process, request proto.Message) entrance {
	r := c.Run
	if c.Who == nil {
		return entrance{Who: call.Caller{Address: c.Address}, Over: func(error) {}}
	}
	p.arrives(r)
	rec := &access.Call{Client: c.ID, By: p.by, Request: request, From: appliedBy(at.Member)}
	r.accesses = append(r.accesses, rec)
	return entrance{Who: r.bytes.heard(call.Caller{Token: p.Token, Address: c.Address}), Call: rec, Over: func(err error) {
		if rec.At == 0 {
			rec.At, rec.To, rec.Err = r.Now(), appliedBy(at.Member), err
		}
	}}
}

func appliedBy(m *node.Member) uint64 {
	v := m.AcquireView()
	defer v.Release()
	index, _ := v.Applied()
	return index
}

// OfIdentity says whether an error is about who the caller is, or what it may do.
func OfIdentity(err error) bool {
	return isOne(err, rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCUserEmpty, rpctypes.ErrGRPCPermissionDenied)
}

// isOne says whether an error is one of etcd's, with whatever code: the services for locks and elections have their own.
func isOne(err error, of ...error) bool {
	return err != nil && slices.ContainsFunc(of, func(one error) bool { return rpctypes.ErrorDesc(one) == rpctypes.ErrorDesc(err) })
}

// Shown is the token with which the call comes that a member begins now.
func (c *Connection) Shown() proof { return c.Run.bytes.shown(c.Who) }
