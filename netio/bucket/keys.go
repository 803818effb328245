package bucket

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"filippo.io/age"
)

// ErrNoKey says that an object is encrypted, and that none of Options.IdentityFiles opens it.
var ErrNoKey = errors.New("the object is encrypted")

// keys are those of age.
type keys struct {
	recipients []age.Recipient
	identities []age.Identity
}

const secretKeyPrefix = "AGE-SECRET-KEY-"

// readKeys passes on no error of age's parsers: they may quote what they were given.
func readKeys(o Options) (k keys, err error) {
	for i, text := range o.Recipients {
		if strings.Contains(strings.ToUpper(text), secretKeyPrefix) {
			return k, fmt.Errorf("recipient %d is a private key, which members must not have: "+
				"give its public key, which `age-keygen -y FILE` prints", i+1)
		}
		some, err := age.ParseRecipients(strings.NewReader(strings.TrimSpace(text)))
		if err != nil {
			return k, fmt.Errorf("recipient %d is no public key of age, or has a typing error: "+
				"give the age1… that `age-keygen -y FILE` prints", i+1)
		}
		k.recipients = append(k.recipients, some...)
	}
	if len(k.recipients) > 0 {
		if _, err := age.Encrypt(io.Discard, k.recipients...); err != nil {
			return k, fmt.Errorf("nothing can be encrypted for these recipients: %w", err)
		}
	}
	for _, file := range o.IdentityFiles {
		if strings.Contains(strings.ToUpper(file), secretKeyPrefix) {
			return k, errors.New("an identity is the name of a file that holds the private key, " +
				"not the key itself")
		}
		text, err := os.ReadFile(file)
		if err != nil {
			return k, fmt.Errorf("read the identity: %w", err)
		}
		some, err := age.ParseIdentities(bytes.NewReader(text))
		if err != nil {
			return k, fmt.Errorf("%s is no file of private keys as age-keygen writes it, with "+
				"lines that begin with %s", file, secretKeyPrefix)
		}
		k.identities = append(k.identities, some...)
	}
	return k, nil
}

// lacking says which key is wanted. An object does not tell for whom it was encrypted.
func (k keys) lacking() error {
	const wanted = "the private key of a --backup-recipient that the members had when they wrote it"
	if len(k.identities) == 0 {
		return fmt.Errorf("%w: give --identity FILE, with %s", ErrNoKey, wanted)
	}
	var given []string
	for _, identity := range k.identities {
		if x, ok := identity.(*age.X25519Identity); ok {
			given = append(given, x.Recipient().String())
		} else {
			given = append(given, "a post-quantum key") // its public key fills a page
		}
	}
	return fmt.Errorf("%w for another key than %s: give --identity FILE, with %s", ErrNoKey,
		strings.Join(given, " or "), wanted)
}
