package sim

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
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// pickUsers has users and roles in some of the runs.
func (c *Setup) pickUsers() {
	s := prng.New(c.Seed, "users 1307")
	if c.Users = s.Permille(200); !c.Users {
		return
	}
	c.TokenTTL = 300 * time.Second
	if s.Permille(300) {
		c.TokenTTL = s.Duration(10*time.Second, 60*time.Second)
	}
	c.SignedTokens = s.Permille(300)
}

// The users of a run. Root and staff may do everything that clients do, if nobody takes it away from staff; the others may do this and that.
const (
	rootUser  = "root"
	staffUser = "staff"
)

var guests = []string{"ann", "bob", "eve"}

// identity is a user that a client acts as: it shows the token that it was given last, and logs in again where that is void. Nil: the run has no users.
type identity struct {
	run    *Run
	chance *prng.Source
	name   string
	now    proof
	old    []proof
	// logins makes the logins. busy: one is under way, or comes soon.
	logins *client
	busy   bool
	// refused: the last login had no success.
	refused bool
}

// proof is a token, and what it proves.
type proof struct {
	token string
	by    model.Caller
	since *int64 // true time of its last use, or of its first where that is what counts; nil: there is no token
}

// actAs gives a client a user, in runs that have any.
func (r *Run) actAs(c *connection, stream string, names ...string) {
	if !r.setup.Users {
		return
	}
	s := r.world.Stream("identity " + stream)
	c.who = &identity{run: r, chance: s, name: names[s.Intn(len(names))]}
}

// show is the token that a client sends with a call: at times an old one.
func (i *identity) show() proof {
	if i == nil {
		return proof{}
	}
	p := i.now
	if n := len(i.old); n > 0 && !i.run.healed && i.chance.Permille(40) {
		p = i.old[i.chance.Intn(n)]
	}
	if p.since == nil {
		return p
	}
	r := i.run
	if r.now()-*p.since > int64(r.setup.TokenTTL+tokenAwaited) {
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
func (p proof) arrives(r *Run) {
	if p.since != nil && !r.setup.SignedTokens {
		*p.since = r.now()
	}
}

// ranOut says whether a token may have run out by a true time. A member knows only of the uses that it has seen.
func (r *Run) ranOut(by model.Caller, at int64) bool {
	made, known := r.proved[by]
	return by.Revision == 0 && by.User != "" || known && (at-made > int64(r.setup.TokenTTL-tokenSlack) || made <= r.refounded)
}

// introduce has a client log in, where there are users, so that its next request is not refused for that.
func (r *Run) introduce(c *client) bool {
	if !r.setup.Users {
		return true
	}
	known := false
	ask := func() { c.send(&pb.RangeRequest{Key: []byte(auditKey)}, "a") }
	c.done = func(ok bool) {
		if known = ok; !ok {
			r.world.After(200*time.Millisecond, clientKind, ask)
		}
	}
	ask()
	return r.advance(r.world.Now()+serveWithin, func() bool { return known })
}

// heard has the client log in where it was told that it is nobody.
func (i *identity) heard(err error) {
	if i == nil || i.busy || !isOne(err, rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCUserEmpty) {
		return
	}
	i.busy = true
	i.loginWithin(100 * time.Millisecond)
}

func (i *identity) loginWithin(most time.Duration) {
	i.run.world.After(i.chance.Duration(0, most), world.Client, i.login)
}

// login shows a password: the one that the administrator has set last, or at times another one.
func (i *identity) login() {
	r := i.run
	if r.full() && !r.healed {
		i.busy = false
		return
	}
	if i.logins == nil {
		i.logins = r.addNobody()
	}
	c := i.logins
	c.move()
	ask := &pb.AuthenticateRequest{Name: i.name, Password: r.passwords[i.name]}
	guess := 150
	if i.refused {
		guess = 500 // nobody may know whether the last change of the password had an effect
	}
	if i.chance.Permille(guess) || ask.Password == "" {
		ask.Password = passwords[i.chance.Intn(len(passwords))]
	}
	var op int
	c.done = func(ok bool) {
		o := &r.history[op]
		i.refused = !ok
		switch {
		case ok:
			i.old = append(i.old, i.now)
			token := o.Response.(*pb.AuthenticateResponse).GetToken()
			if r.tokens[token] == nil {
				r.tokens[token] = new(int64)
			}
			*r.tokens[token] = r.now()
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
	op = c.send(ask, "")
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
func (r *Run) newGate() *call.Gate {
	if !r.setup.Users {
		return r.gate
	}
	g := *r.gate
	today := func() time.Time { return time.Unix(1_800_000_000, 0).Add(r.world.Now()) }
	g.Tokens, g.Secrets = token.NewSimple(r.setup.Node.ClusterID, r.setup.TokenTTL, today), r.secrets
	if r.setup.SignedTokens {
		signed, err := token.NewJWT(token.JWTOptions{Method: "HS256", Private: []byte("a key for simulated tokens"), TTL: r.setup.TokenTTL}, today)
		if err != nil {
			panic("sim: no signed tokens: " + err.Error())
		}
		g.Tokens = signed
	}
	return &g
}

// entrance is how a call that is not in the history comes into a member, in a turn.
type entrance struct {
	who call.Caller
	// over notes what came of the call. The first word counts.
	over func(err error)
	call *access.Call // nil in a run without users
}

// enter takes a request to a member.
func (c *connection) enter(at *resident, request proto.Message) entrance {
	return c.enterWith(c.run.posts.shown(c.who), at, request)
}

func (c *connection) enterWith(p proof, at *resident, request proto.Message) entrance {
	r := c.run
	if c.who == nil {
		return entrance{who: call.Caller{Address: c.address}, over: func(error) {}}
	}
	p.arrives(r)
	rec := &access.Call{Client: c.id, By: p.by, Request: request, From: appliedBy(at.member)}
	r.accesses = append(r.accesses, rec)
	return entrance{who: r.posts.heard(call.Caller{Token: p.token, Address: c.address}), call: rec, over: func(err error) {
		if rec.At == 0 {
			rec.At, rec.To, rec.Err = r.now(), appliedBy(at.member), err
		}
	}}
}

func appliedBy(m *node.Member) uint64 {
	v := m.AcquireView()
	defer v.Release()
	index, _ := v.Applied()
	return index
}

// ofIdentity says whether an error is about who the caller is, or what it may do.
func ofIdentity(err error) bool {
	return isOne(err, rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCUserEmpty, rpctypes.ErrGRPCPermissionDenied)
}

// isOne says whether an error is one of etcd's, with whatever code: the services for locks and elections have their own.
func isOne(err error, of ...error) bool {
	return err != nil && slices.ContainsFunc(of, func(one error) bool { return rpctypes.ErrorDesc(one) == rpctypes.ErrorDesc(err) })
}
