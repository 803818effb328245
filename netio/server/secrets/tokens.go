package secrets

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/token"
)

// ErrAuthOptions is etcd's error for an invalid --auth-token.
var ErrAuthOptions = errors.New("auth: invalid auth options")

// The default TTLs are etcd's.
const (
	simpleTTL = 5 * time.Minute
	jwtTTL    = 5 * time.Minute
)

// tokensAdvice follows each error about --auth-token.
const tokensAdvice = "use --auth-token=simple, or " +
	"--auth-token=jwt,priv-key=FILE,sign-method=RS256,ttl=10m (other methods: RS, PS, ES and HS " +
	"with 256, 384 or 512, and EdDSA; with pub-key=FILE in place of priv-key the member verifies " +
	"tokens but issues none)"

// NewSigningKey returns a random key pair for one process's tokens.
func NewSigningKey() token.Key {
	var seed [32]byte
	rand.Read(seed[:])
	return token.NewKey(seed)
}

// NewTokens parses --auth-token: "simple", or "jwt," followed by key=value pairs: pub-key and
// priv-key (paths), sign-method, ttl. It reads the key files. Errors include the syntax.
// key signs simple tokens, and history is token.JWTOptions.History.
func NewTokens(
	text string, ttl time.Duration, cluster uint64, key token.Key, history func() uint64,
) (_ call.Tokens, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%w; %s", err, tokensAdvice)
		}
	}()
	kind, rest, _ := strings.Cut(text, ",")
	switch kind {
	case "", "simple":
		return token.NewSimple(cluster, key, cmp.Or(ttl, simpleTTL), time.Now), nil
	case "jwt":
	default:
		return nil, ErrAuthOptions
	}
	o := token.JWTOptions{TTL: jwtTTL, History: history}
	for pair := range strings.SplitSeq(rest, ",") {
		key, value, ok := strings.Cut(pair, "=")
		var err error
		switch {
		case pair == "" && rest == "":
		case !ok:
			err = errors.New("not a key=value pair")
		case key == "sign-method":
			o.Method = value
		case key == "ttl":
			o.TTL, err = time.ParseDuration(value)
			if err == nil && o.TTL <= 0 {
				err = errors.New("the token TTL must be positive")
			}
		case key == "pub-key":
			o.Public, err = os.ReadFile(value)
		case key == "priv-key":
			o.Private, err = os.ReadFile(value)
		default:
			err = errors.New("unknown key")
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %s: %w", ErrAuthOptions, pair, err)
		}
	}
	if o.Method == "" {
		return nil, fmt.Errorf("%w: sign-method is missing", ErrAuthOptions)
	}
	return token.NewJWT(o, time.Now)
}
