package token_test

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/token"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// world is a state with the user alice, and a clock.
type world struct {
	m        *statemachine.Machine
	index    uint64
	sequence uint64
	time     time.Time
}

func newWorld() *world {
	w := &world{m: statemachine.New(), time: time.Unix(1_800_000_000, 0)}
	w.index++
	w.sequence++
	w.m.Apply(w.index, 1, &logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: w.sequence}, Raise: format.Users}, true)
	w.apply(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root", HashedPassword: "h"}})
	w.apply(&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}})
	w.apply(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "alice", HashedPassword: "h"}})
	w.enable("key")
	return w
}

func (w *world) now() time.Time { return w.time }

func (w *world) apply(r *pb.InternalRaftRequest) {
	statemachine.MemberCaller.Sign(r)
	w.index++
	w.sequence++
	w.m.Apply(w.index, 1, logentry.NewBatch(logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: w.sequence}, []*pb.InternalRaftRequest{r}), true)
	w.m.Publish()
}

func (w *world) enable(key string) {
	w.apply(&pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{}, Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: key}})
}

func (w *world) view() *statemachine.View { return w.m.Publish() }

func issue(t testing.TB, tokens call.Tokens, v *statemachine.View, user string) string {
	t.Helper()
	text, err := tokens.Issue(v, user)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func reads(t testing.TB, tokens call.Tokens, v *statemachine.View, text, user string, want error) {
	t.Helper()
	who, err := tokens.Read(v, text)
	if !errors.Is(err, want) || who.User != user {
		t.Errorf("the token is %q's, error %v; want %q, %v", who.User, err, user, want)
	}
}

func TestSimple_LastsForATimeAfterItsLastUse(t *testing.T) {
	w := newWorld()
	s := token.NewSimple(7, token.NewKey([32]byte{}), time.Minute, w.now)
	text := issue(t, s, w.view(), "alice")
	for range 3 {
		w.time = w.time.Add(50 * time.Second)
		reads(t, s, w.view(), text, "alice", nil)
	}
	w.time = w.time.Add(62 * time.Second)
	reads(t, s, w.view(), text, "", rpctypes.ErrGRPCInvalidAuthToken)
}

func TestSimple_IsReadByOtherMembersOfTheClusterOnly(t *testing.T) {
	w := newWorld()
	text := issue(t, token.NewSimple(7, token.NewKey([32]byte{}), time.Minute, w.now), w.view(), "alice")
	reads(t, token.NewSimple(7, token.NewKey([32]byte{}), time.Minute, w.now), w.view(), text, "alice", nil)
	reads(t, token.NewSimple(8, token.NewKey([32]byte{}), time.Minute, w.now), w.view(), text, "", rpctypes.ErrGRPCInvalidAuthToken)
}

func TestTokens_AMemberThatIsBehindSaysSo(t *testing.T) {
	ahead, behind := newWorld(), newWorld()
	ahead.apply(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "bob", HashedPassword: "h"}})
	s := token.NewSimple(7, token.NewKey([32]byte{}), time.Minute, ahead.now)
	reads(t, s, behind.view(), issue(t, s, ahead.view(), "bob"), "", call.ErrBehind)
	j := newJWT(t, token.JWTOptions{Method: "HS256", Private: []byte("key"), TTL: time.Minute}, ahead.now)
	reads(t, j, behind.view(), issue(t, j, ahead.view(), "bob"), "", call.ErrBehind)
}

// Tokens end with what they were signed with: whoever switches authentication off and on again has all users log in.
func TestSimple_EndsWhenAuthenticationIsSwitchedOff(t *testing.T) {
	w := newWorld()
	s := token.NewSimple(7, token.NewKey([32]byte{}), time.Minute, w.now)
	text := issue(t, s, w.view(), "alice")
	reads(t, s, w.view(), text, "alice", nil)
	w.apply(&pb.InternalRaftRequest{AuthDisable: &pb.AuthDisableRequest{}})
	reads(t, s, w.view(), text, "", nil) // nobody is asked
	w.enable("another key")
	reads(t, s, w.view(), text, "", rpctypes.ErrGRPCInvalidAuthToken)
}

func newJWT(t testing.TB, o token.JWTOptions, now func() time.Time) *token.JWT {
	t.Helper()
	j, err := token.NewJWT(o, now)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

func pemOf(t testing.TB, key crypto.Signer) (public, private []byte) {
	t.Helper()
	a, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}
	b, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: a}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: b})
}

func signers(t testing.TB) map[string]crypto.Signer {
	t.Helper()
	r, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	_, ed, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]crypto.Signer{"EdDSA": ed}
	for bits, curve := range map[string]elliptic.Curve{"256": elliptic.P256(), "384": elliptic.P384(), "512": elliptic.P521()} {
		e, err := ecdsa.GenerateKey(curve, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		all["ES"+bits], all["RS"+bits], all["PS"+bits] = e, r, r
	}
	return all
}

func TestJWT_OfEachMethod(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	w := newWorld()
	keys := signers(t)
	for method, key := range keys {
		public, private := pemOf(t, key)
		signs := newJWT(t, token.JWTOptions{Method: method, Public: public, Private: private, TTL: time.Minute}, w.now)
		text := issue(t, signs, w.view(), "alice")
		verifies := newJWT(t, token.JWTOptions{Method: method, Public: public, TTL: time.Minute}, w.now)
		reads(t, verifies, w.view(), text, "alice", nil)
		reads(t, newJWT(t, token.JWTOptions{Method: method, Private: private, TTL: time.Minute}, w.now), w.view(), text, "alice", nil)
		if _, err := verifies.Issue(w.view(), "alice"); err == nil {
			t.Errorf("%s: a member without a private key makes tokens", method)
		}
		other, _ := pemOf(t, signers(t)[method])
		reads(t, newJWT(t, token.JWTOptions{Method: method, Public: other, TTL: time.Minute}, w.now), w.view(), text, "", rpctypes.ErrGRPCInvalidAuthToken)
		if _, err := token.NewJWT(token.JWTOptions{Method: method, Public: other, Private: private}, w.now); err == nil {
			t.Errorf("%s: two keys that do not belong together are taken", method)
		}
	}
	for _, bits := range []string{"256", "384", "512"} {
		j := newJWT(t, token.JWTOptions{Method: "HS" + bits, Private: []byte("key"), TTL: time.Minute}, w.now)
		text := issue(t, j, w.view(), "alice")
		reads(t, j, w.view(), text, "alice", nil)
		w.time = w.time.Add(time.Hour)
		reads(t, j, w.view(), text, "", rpctypes.ErrGRPCInvalidAuthToken)
	}
}

// A token says by which method it is signed. Only the member's own counts: else the public key, which everybody may know, would do as a key of HS256.
func TestJWT_TheTokenDoesNotChooseItsMethod(t *testing.T) {
	w := newWorld()
	public, private := pemOf(t, signers(t)["RS256"])
	j := newJWT(t, token.JWTOptions{Method: "RS256", Public: public, Private: private, TTL: time.Minute}, w.now)
	claims := jwt.MapClaims{"username": "root", "revision": 5, "exp": w.time.Add(time.Minute).Unix()}
	for _, forge := range []func() (string, error){
		func() (string, error) { return jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString(public) },
		func() (string, error) {
			return jwt.NewWithClaims(jwt.SigningMethodNone, claims).SignedString(jwt.UnsafeAllowNoneSignatureType)
		},
	} {
		text, err := forge()
		if err != nil {
			t.Fatal(err)
		}
		reads(t, j, w.view(), text, "", rpctypes.ErrGRPCInvalidAuthToken)
	}
}

// A cached token is not parsed again, and is valid exactly as long as any other.
func TestJWT_IsVerifiedOnce(t *testing.T) {
	w := newWorld()
	history := uint64(1)
	j := newJWT(t, token.JWTOptions{Method: "HS256", Private: []byte("key"), TTL: time.Minute,
		History: func() uint64 { return history }}, w.now)
	behind := w.view()
	w.apply(&pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "r"}})
	v, invalid := w.view(), rpctypes.ErrGRPCInvalidAuthToken
	text := issue(t, j, v, "alice")
	reads(t, j, v, text, "alice", nil)
	if allocs := testing.AllocsPerRun(10, func() { _, _ = j.Read(v, text) }); allocs > 10 {
		t.Errorf("reading it again allocates %v times", allocs)
	}
	reads(t, j, v, "x"+text[1:], "", invalid)
	reads(t, j, behind, text, "", call.ErrBehind)
	history = 2
	reads(t, j, v, text, "", invalid)
	history = 1
	w.time = w.time.Add(time.Minute - time.Nanosecond)
	reads(t, j, v, text, "alice", nil)
	w.time = w.time.Add(time.Nanosecond)
	reads(t, j, v, text, "", invalid)
}

// Tokens that somebody else has signed, as etcd takes them. They have no index.
func TestJWT_SignedElsewhere(t *testing.T) {
	w := newWorld()
	key := []byte("key")
	j := newJWT(t, token.JWTOptions{Method: "HS256", Private: key, TTL: time.Minute}, w.now)
	_, revision := w.view().Auth()
	invalid := rpctypes.ErrGRPCInvalidAuthToken
	for _, c := range []struct {
		claims string // R is the present revision
		want   error
	}{
		{`{"username":"alice","revision":R,"exp":2000000000}`, nil},
		{`{"username":"alice","revision":R}`, nil},
		{`{"username":"alice","revision":R.0,"exp":2e9}`, nil},
		{`{"username":"alice","revision":Re0,"sub":7,"iat":"today","aud":["a"],"scope":{}}`, nil}, // what is not looked at may be anything
		// There may be such a revision that this member does not know yet. If it finds none, the
		// token is refused: etcd wants the present one.
		{`{"username":"alice","revision":1000000}`, call.ErrBehind},
		{`{"username":"alice","revision":18446744073709551615}`, call.ErrBehind},
		{`{"username":"alice","revision":R,"index":1000000}`, call.ErrBehind},
		{`{"username":"alice","revision":R,"exp":1000000000}`, invalid},
		{`{"username":"alice","revision":R,"exp":0}`, invalid}, // etcd never expires it
		{`{"username":"alice","revision":R,"exp":"never"}`, invalid},
		{`{"username":"alice","revision":R,"nbf":2000000000}`, invalid},
		{`{"username":"alice"}`, invalid},
		{`{"username":"alice","revision":"R"}`, invalid},
		{`{"username":"alice","revision":-1}`, invalid},
		{`{"username":["alice"],"revision":R}`, invalid},
		{`{"username":"","revision":18446744073709551615}`, invalid},
		{`{"revision":R}`, invalid},
		{`[]`, invalid},
	} {
		text := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"HS256","typ":"JWT"}`)) + "." +
			base64.RawURLEncoding.EncodeToString([]byte(strings.ReplaceAll(c.claims, "R", strconv.FormatUint(revision, 10))))
		signature, err := jwt.SigningMethodHS256.Sign(text, key)
		if err != nil {
			t.Fatal(err)
		}
		who, err := j.Read(w.view(), text+"."+base64.RawURLEncoding.EncodeToString(signature))
		user := "alice"
		if c.want != nil {
			user = ""
		}
		if !errors.Is(err, c.want) || who.User != user || who.AuthRevision != revision && err == nil {
			t.Errorf("%s: it is %+v's, error %v; want %q, %v", c.claims, who, err, user, c.want)
		}
	}
}

func TestNewJWT_SaysWhatIsWrong(t *testing.T) {
	public, private := pemOf(t, signers(t)["RS256"])
	for _, c := range []struct {
		o    token.JWTOptions
		want string
	}{
		{token.JWTOptions{Method: "RS256"}, "missing key data"},
		{token.JWTOptions{Method: "HS256", Public: public}, "missing key data"},
		{token.JWTOptions{Method: "none", Private: private}, "sign-method"},
		{token.JWTOptions{Method: "RS1", Private: private}, "sign-method"},
		{token.JWTOptions{Method: "ES256", Private: private}, "priv-key"},
		{token.JWTOptions{Method: "RS256", Public: []byte("x")}, "pub-key"},
	} {
		if _, err := token.NewJWT(c.o, time.Now); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v; want %q", c.o.Method, err, c.want)
		}
	}
}

// FuzzRead shows tokens that nobody has made: no text but one that was issued proves who somebody is.
func FuzzRead(f *testing.F) {
	w := newWorld()
	kinds := []call.Tokens{token.NewSimple(7, token.NewKey([32]byte{}), time.Minute, w.now), newJWT(f, token.JWTOptions{Method: "HS256", Private: []byte("key"), TTL: time.Minute}, w.now)}
	v := w.view()
	var valid []string
	for _, k := range kinds {
		text := issue(f, k, v, "alice")
		valid = append(valid, text)
		f.Add([]byte(text))
		f.Add([]byte(text[:len(text)-1]))
		f.Add([]byte(text + "A"))
		f.Add([]byte(strings.ToUpper(text)))
	}
	signature := strings.Repeat("A", 22)
	for _, text := range []string{"", ".", "..", "AbCdEfGhIjKlMnOp.12", signature, base64.RawURLEncoding.EncodeToString(bytes.Repeat([]byte{0xff}, 40)), "AQEB" + signature} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text := string(data)
		for _, k := range kinds {
			if who, err := k.Read(v, text); (err == nil || who.User != "") && !slices.Contains(valid, text) {
				t.Errorf("%q proves that somebody is %q", text, who.User)
			}
		}
	})
}
