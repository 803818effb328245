package token

import (
	"crypto"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// JWT issues and verifies JSON Web Tokens (etcd's --auth-token=jwt; RFC 7519). Third parties with
// the key can do so too. The claims are:
//
//	username  the user
//	revision  the auth revision at issue; a later password change invalidates the token
//	exp       the expiry in Unix seconds; if it is missing or 0, the token does not expire
//	index     the applied index at issue; third-party tokens lack it
//	history   the issuer's cluster history, in hexadecimal; third-party tokens lack it
type JWT struct {
	method             jwt.SigningMethod
	signKey, verifyKey any // signKey is nil if this member only verifies tokens
	ttl                time.Duration
	now                func() time.Time
	parser             *jwt.Parser
	validator          *jwt.Validator
	history            func() uint64
	cache              tokenCache[*jwtTerms]
}

// jwtTerms are the claims that say when and where a token is valid.
type jwtTerms struct {
	period     jwt.RegisteredClaims // exp and nbf
	index      uint64
	history    string
	hasHistory bool
}

var _ call.Tokens = (*JWT)(nil)

// JWTOptions are the options of etcd's --auth-token=jwt,..., with the key files read.
type JWTOptions struct {
	// Method is an algorithm of RFC 7518 or 8037: RS, PS, ES or HS with 256, 384 or 512, or EdDSA.
	Method string
	// Public and Private are PEM keys. For HS, Private is the secret itself. Public defaults to the
	// public key of Private. Without Private no tokens are issued.
	Public, Private []byte
	// TTL is a token's lifetime.
	TTL time.Duration
	// History, unless nil, returns node.Status.HistoryID. A restored cluster keeps the keys, and
	// reuses indexes and auth revisions, so only this tells the tokens of a lost history.
	History func() uint64
}

// errVerifyOnly is etcd's error for a login at a member that cannot sign tokens.
var errVerifyOnly = status.Error(codes.Unknown, "auth: token signing attempted with verify-only key")

// ErrNoKey means that the options lack a key.
var ErrNoKey = errors.New("auth: missing key data")

// NewJWT parses the keys. Its errors name the invalid one.
func NewJWT(o JWTOptions, now func() time.Time) (*JWT, error) {
	j := &JWT{method: jwt.GetSigningMethod(o.Method), ttl: o.TTL, now: now, history: o.History}
	if j.method == nil || j.method == jwt.SigningMethodNone {
		return nil, fmt.Errorf("auth: unknown sign-method %q for tokens", o.Method)
	}
	if len(o.Public) == 0 && len(o.Private) == 0 {
		return nil, ErrNoKey
	}
	if err := j.parseKeys(o.Public, o.Private); err != nil {
		return nil, fmt.Errorf("auth: invalid token key for %s: %w", o.Method, err)
	}
	j.parser = jwt.NewParser(jwt.WithValidMethods([]string{o.Method}), jwt.WithTimeFunc(now))
	j.validator = jwt.NewValidator(jwt.WithTimeFunc(now))
	j.cache.shared = true
	return j, nil
}

func (j *JWT) parseKeys(public, private []byte) error {
	switch j.method.(type) {
	case *jwt.SigningMethodHMAC:
		if len(private) == 0 {
			return ErrNoKey
		}
		j.signKey = private
		j.verifyKey = private
		return nil
	case *jwt.SigningMethodRSA, *jwt.SigningMethodRSAPSS:
		return parseKeyPair(j, public, private, jwt.ParseRSAPublicKeyFromPEM, jwt.ParseRSAPrivateKeyFromPEM)
	case *jwt.SigningMethodECDSA:
		return parseKeyPair(j, public, private, jwt.ParseECPublicKeyFromPEM, jwt.ParseECPrivateKeyFromPEM)
	}
	return parseKeyPair(j, public, private, jwt.ParseEdPublicKeyFromPEM, jwt.ParseEdPrivateKeyFromPEM)
}

// parseKeyPair parses a public key, a private one, or both.
func parseKeyPair[Public, Private any](j *JWT, public, private []byte, parsePublic func([]byte) (Public, error), parsePrivate func([]byte) (Private, error)) error {
	if len(private) > 0 {
		key, err := parsePrivate(private)
		if err != nil {
			return fmt.Errorf("priv-key: %w", err)
		}
		j.signKey = key
		if signer, ok := any(key).(interface{ Public() crypto.PublicKey }); ok {
			j.verifyKey = signer.Public()
		}
	}
	if len(public) > 0 {
		key, err := parsePublic(public)
		if err != nil {
			return fmt.Errorf("pub-key: %w", err)
		}
		if given, ok := any(key).(interface{ Equal(crypto.PublicKey) bool }); ok && j.verifyKey != nil && !given.Equal(j.verifyKey) {
			return errors.New("pub-key does not match priv-key: this member could not verify its " +
				"own tokens")
		}
		j.verifyKey = key
	}
	return nil
}

// Issue implements call.Tokens.
func (j *JWT) Issue(v *statemachine.View, user string) (string, error) {
	if j.signKey == nil {
		return "", errVerifyOnly
	}
	index, _ := v.Applied()
	_, revision := v.Auth()
	claims := jwt.MapClaims{
		"username": user, "revision": revision, "index": index, "exp": j.now().Add(j.ttl).Unix(),
	}
	if j.history != nil {
		claims["history"] = j.historyClaim()
	}
	return jwt.NewWithClaims(j.method, claims).SignedString(j.signKey)
}

// UsesSharedKey implements call.Tokens.
func (*JWT) UsesSharedKey(*statemachine.View) bool { return false }

// historyClaim is a string, as JSON numbers are inexact beyond 2^53.
func (j *JWT) historyClaim() string { return strconv.FormatUint(j.history(), 16) }

// Read implements call.Tokens.
func (j *JWT) Read(v *statemachine.View, text string) (logentry.Caller, error) {
	authEnabled, authRevision := v.Auth()
	caller, terms, ok := j.verify(text)
	if !ok {
		return invalidTokenResult(authEnabled)
	}
	applied, _ := v.Applied()
	switch {
	case terms.index > applied, caller.AuthRevision > authRevision:
		return logentry.Caller{}, call.ErrBehind
	case !authEnabled:
		return logentry.Caller{}, nil
	case terms.hasHistory && j.history != nil && terms.history != j.historyClaim():
		return logentry.Caller{}, rpctypes.ErrGRPCInvalidAuthToken
	}
	return caller, nil
}

// verify returns the claims of a token that is signed and has not expired. A signature costs
// several times as much as a get, so it is checked once. The cache never extends a token's life.
func (j *JWT) verify(text string) (caller logentry.Caller, terms *jwtTerms, ok bool) {
	now := j.now()
	cached := j.cache.find(text)
	hit := cached != nil && cached.touch(now, j.ttl)
	if hit {
		return cached.caller, cached.terms, j.validator.Validate(&cached.terms.period) == nil
	}
	claims := jwt.MapClaims{}
	key := func(*jwt.Token) (any, error) { return j.verifyKey, nil }
	if _, err := j.parser.ParseWithClaims(text, claims, key); err != nil {
		return caller, nil, false
	}
	caller.User, _ = claims["username"].(string)
	caller.AuthRevision, ok = parseUint(claims["revision"])
	if caller.User == "" || !ok {
		return caller, nil, false
	}
	terms = &jwtTerms{}
	terms.period.ExpiresAt, _ = claims.GetExpirationTime() // the parser has checked both
	terms.period.NotBefore, _ = claims.GetNotBefore()
	terms.index, _ = parseUint(claims["index"])
	terms.history, terms.hasHistory = claims["history"].(string)
	j.cache.add(text, terms, caller, now, j.ttl)
	return caller, terms, true
}

// invalidTokenResult returns the result of Read for an invalid token. While authentication is
// disabled, no token is required, so the caller is anonymous and there is no error.
func invalidTokenResult(authEnabled bool) (logentry.Caller, error) {
	if authEnabled {
		return logentry.Caller{}, rpctypes.ErrGRPCInvalidAuthToken
	}
	return logentry.Caller{}, nil
}

// parseUint converts a JSON number in any notation (3, 3.0, 3e0). It caps the result at 2^53, which
// exceeds any revision, and beyond which JSON is inexact.
func parseUint(claim any) (uint64, bool) {
	n, ok := claim.(float64)
	if !ok || n < 0 {
		return 0, false
	}
	return uint64(min(n, 1<<53)), true
}
