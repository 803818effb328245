package etcddir

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/crypto/bcrypt"

	//lint:ignore SA1019 bcrypt is defined by it
	"golang.org/x/crypto/blowfish"

	"github.com/detcd/detcd/statemachine/auth"
)

// passwordRequest is a request that sets a user's password.
type passwordRequest interface {
	GetName() string
	GetPassword() string
	GetHashedPassword() string
}

// maxPasswordBytes is bcrypt's limit.
const maxPasswordBytes = 72

// passwordHash returns the hash to store for request r, which has the given id in entry e. etcd
// logs the hash in base64, and 3.4 logs the password itself. ok is false if etcd rejected the
// request when it applied the entry.
func passwordHash(e *raftpb.Entry, id uint64, r passwordRequest) (hash string, ok bool) {
	password := r.GetPassword()
	if r.GetHashedPassword() != "" || password == "" {
		hash, err := auth.DecodeHash(r.GetHashedPassword())
		return hash, err == nil
	}
	if len(password) > maxPasswordBytes {
		return auth.LockedHash, true // no login succeeds, as in etcd
	}
	// Members are imported separately, and all must get the same state, so the salt is not random.
	// It is still unique: the id contains etcd's member id and the time.
	salt := sha256.Sum256(fmt.Appendf(nil, "%d %d %d %q", e.GetIndex(), e.GetTerm(), id, r.GetName()))
	return bcryptWithSalt(password, [16]byte(salt[:])), true
}

var bcryptBase64 = base64.NewEncoding("./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789").
	WithPadding(base64.NoPadding)

// bcryptWithSalt is bcrypt.GenerateFromPassword with a given salt, which that package does not
// offer. The algorithm is in Provos and Mazières, "A Future-Adaptable Password Scheme".
func bcryptWithSalt(password string, salt [16]byte) string {
	key := append([]byte(password), 0)
	cipher, err := blowfish.NewSaltedCipher(key, salt[:])
	if err != nil {
		panic("etcddir: blowfish rejected a non-empty key: " + err.Error())
	}
	for range 1 << bcrypt.DefaultCost {
		blowfish.ExpandKey(key, cipher)
		blowfish.ExpandKey(salt[:], cipher)
	}
	text := []byte("OrpheanBeholderScryDoubt")
	for block := text; len(block) > 0; block = block[blowfish.BlockSize:] {
		for range 64 {
			cipher.Encrypt(block, block)
		}
	}
	return fmt.Sprintf("$2a$%02d$%s%s", bcrypt.DefaultCost,
		bcryptBase64.EncodeToString(salt[:]), bcryptBase64.EncodeToString(text[:len(text)-1]))
}
