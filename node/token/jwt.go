package token

import (
	"crypto"
	"errors"
	"fmt"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/statemachine"
)

// JWT are tokens that others can read, and make, too, if they have the key (etcd's
// --auth-token=jwt; RFC 7519). Claims:
//
//	username  the user
//	revision  that of authentication by which it was made: older than a change of the user's password, it is void
//	exp       when it ends: seconds since 1970. Without it, or with 0, it does not end by itself
//	index     the log index by which it was made. Tokens that somebody else has made don't have it
type JWT struct {
	method             jwt.SigningMethod
	signKey, verifyKey any // keys; sign is nil where this member only reads tokens
	ttl                time.Duration
	now                func() time.Time
	parser             *jwt.Parser
}

var _ call.Tokens = (*JWT)(nil)

// JWTOptions are what etcd's --auth-token=jwt,... says, with the files read.
type JWTOptions struct {
	// Method is an algorithm of RFC 7518 or 8037: RS, PS, ES or HS with 256, 384 or 512, or EdDSA.
	Method string
	// Public and Private are keys as PEM, or for HS the key itself, as Private. With Private alone the public key is taken from it. With Public alone no tokens are made.
	Public, Private []byte
	// TTL is how long a token lasts.
	TTL time.Duration
}

// errVerifyOnly is etcd's word for a login at a member that can't sign tokens.
var errVerifyOnly = status.Error(codes.Unknown, "auth: token signing attempted with verify-only key")

// ErrNoKey is about options without a key.
var ErrNoKey = errors.New("auth: missing key data")

// NewJWT reads the keys. Its errors say which one is wrong.
func NewJWT(o JWTOptions, now func() time.Time) (*JWT, error) {
	j := &JWT{method: jwt.GetSigningMethod(o.Method), ttl: o.TTL, now: now}
	if j.method == nil || j.method == jwt.SigningMethodNone {
		return nil, fmt.Errorf("auth: unknown sign-method %q for tokens", o.Method)
	}
	if len(o.Public) == 0 && len(o.Private) == 0 {
		return nil, ErrNoKey
	}
	if err := j.readKeys(o.Public, o.Private); err != nil {
		return nil, fmt.Errorf("auth: invalid token key for %s: %w", o.Method, err)
	}
	j.parser = jwt.NewParser(jwt.WithValidMethods([]string{o.Method}), jwt.WithTimeFunc(now))
	return j, nil
}

func (j *JWT) readKeys(public, private []byte) error {
	switch j.method.(type) {
	case *jwt.SigningMethodHMAC:
		if len(private) == 0 {
			return ErrNoKey
		}
		j.signKey, j.verifyKey = private, private
		return nil
	case *jwt.SigningMethodRSA, *jwt.SigningMethodRSAPSS:
		return readPair(j, public, private, jwt.ParseRSAPublicKeyFromPEM, jwt.ParseRSAPrivateKeyFromPEM)
	case *jwt.SigningMethodECDSA:
		return readPair(j, public, private, jwt.ParseECPublicKeyFromPEM, jwt.ParseECPrivateKeyFromPEM)
	}
	return readPair(j, public, private, jwt.ParseEdPublicKeyFromPEM, jwt.ParseEdPrivateKeyFromPEM)
}

// readPair reads a public key, a private one, or both.
func readPair[Public, Private any](j *JWT, public, private []byte, readPublic func([]byte) (Public, error), readPrivate func([]byte) (Private, error)) error {
	if len(private) > 0 {
		key, err := readPrivate(private)
		if err != nil {
			return fmt.Errorf("priv-key: %w", err)
		}
		j.signKey = key
		if signer, ok := any(key).(interface{ Public() crypto.PublicKey }); ok {
			j.verifyKey = signer.Public()
		}
	}
	if len(public) > 0 {
		key, err := readPublic(public)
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
	return jwt.NewWithClaims(j.method, jwt.MapClaims{
		"username": user, "revision": revision, "index": index, "exp": j.now().Add(j.ttl).Unix(),
	}).SignedString(j.signKey)
}

// Read implements call.Tokens.
func (j *JWT) Read(v *statemachine.View, text string) (statemachine.Caller, error) {
	authEnabled, authRevision := v.Auth()
	claims := jwt.MapClaims{}
	if _, err := j.parser.ParseWithClaims(text, claims, func(*jwt.Token) (any, error) { return j.verifyKey, nil }); err != nil {
		return rejectInvalid(authEnabled)
	}
	user, _ := claims["username"].(string)
	revision, hasRevision := parseUint(claims["revision"])
	index, _ := parseUint(claims["index"])
	if user == "" || !hasRevision {
		return rejectInvalid(authEnabled)
	}
	applied, _ := v.Applied()
	switch {
	case index > applied, revision > authRevision:
		return statemachine.Caller{}, call.ErrBehind
	case !authEnabled:
		return statemachine.Caller{}, nil
	}
	return statemachine.Caller{User: user, AuthRevision: revision}, nil
}

// rejectInvalid is the answer to a token that proves nothing. While authentication is off nobody has to
// prove anything.
func rejectInvalid(authEnabled bool) (statemachine.Caller, error) {
	if authEnabled {
		return statemachine.Caller{}, rpctypes.ErrGRPCInvalidAuthToken
	}
	return statemachine.Caller{}, nil
}

// parseUint reads a number in JSON, however it is written there (3, 3.0, 3e0). Those from 2^53 on,
// which JSON does not hold exactly, are beyond any revision, and all the same.
func parseUint(claim any) (uint64, bool) {
	n, ok := claim.(float64)
	if !ok || n < 0 {
		return 0, false
	}
	return uint64(min(n, 1<<53)), true
}
