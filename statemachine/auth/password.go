package auth

import (
	"encoding/base64"
	"unicode/utf8"
)

// LockedHash is a password hash that no password matches. etcd stores an empty hash for that, but
// here an empty hash marks a --no-password user, whose password can never be set.
//
// Its cost and salt are valid, so a failed login takes the usual time. Its digest is outside
// bcrypt's alphabet.
const LockedHash = "$2a$10$......................*******************************"

// DecodeHash returns the hash to store for the hashedPassword field of a request, which is base64.
// An empty field locks the user out, and so does binary data, which is no bcrypt hash and cannot be
// encoded in a log entry.
func DecodeHash(hashedPassword string) (string, error) {
	hash, err := base64.StdEncoding.DecodeString(hashedPassword)
	if err != nil {
		return "", err
	}
	if len(hash) == 0 || !utf8.Valid(hash) {
		return LockedHash, nil
	}
	return string(hash), nil
}
