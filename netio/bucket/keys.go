package bucket

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"

	"github.com/detcd/detcd/node/port"
)

// ErrNoKey is returned for an encrypted object that none of Options.IdentityFiles decrypts.
var ErrNoKey = permanent(port.ErrNoKey)

// keyring holds the age keys.
type keyring struct {
	recipients []age.Recipient
	texts      []string // of recipients
	identities []age.Identity
}

// publicKey is a recipient, and its text without a comment.
type publicKey struct {
	age.Recipient
	text string
}

// Recipients returns a digest of the set of public keys, or 0 if objects are not encrypted.
func (b *Bucket) Recipients() uint64 {
	if len(b.keys.texts) == 0 {
		return 0
	}
	texts := slices.Compact(slices.Sorted(slices.Values(b.keys.texts)))
	sum := sha256.Sum256([]byte(strings.Join(texts, "\n")))
	return max(1, binary.BigEndian.Uint64(sum[:]))
}

const secretKeyPrefix = "AGE-SECRET-KEY-"

// readKeys loads the keys. It hides the errors of age's parsers, which may quote their input.
func readKeys(o Options) (k keyring, err error) {
	for i, text := range o.Recipients {
		parsed, err := readRecipients(text)
		if err != nil {
			return k, fmt.Errorf("recipient %d %w", i+1, err)
		}
		for _, key := range parsed {
			k.recipients = append(k.recipients, key.Recipient)
			k.texts = append(k.texts, key.text)
		}
	}
	if len(k.recipients) > 0 {
		if _, err := age.Encrypt(io.Discard, k.recipients...); err != nil {
			return k, fmt.Errorf("cannot encrypt for these recipients: %w", err)
		}
	}
	for _, file := range o.IdentityFiles {
		parsed, err := readIdentities(file)
		if err != nil {
			return k, err
		}
		k.identities = append(k.identities, parsed...)
	}
	return k, nil
}

func isPrivateKey(text string) bool {
	return strings.Contains(strings.ToUpper(text), secretKeyPrefix) ||
		strings.Contains(text, "PRIVATE KEY-----")
}

// readRecipients parses text as public keys, or as the path of a key file.
func readRecipients(text string) ([]publicKey, error) {
	recipients := parseRecipients(text)
	if recipients == nil && !isPrivateKey(text) {
		content, _ := os.ReadFile(text) // its error would repeat a mistyped secret
		text = string(content)
		recipients = parseRecipients(text)
	}
	switch {
	case isPrivateKey(text):
		return nil, errors.New("is a private key, which members must not have: " +
			"give its public key, which `age-keygen -y FILE` prints")
	case recipients == nil:
		return nil, errors.New("is not an age or SSH (Ed25519, RSA) public key, or a readable " +
			"file of such keys: use the age1… key that `age-keygen -y FILE` prints")
	}
	return recipients, nil
}

// parseRecipients parses one key per line. It returns nil if there is none, or if any is invalid.
func parseRecipients(text string) (recipients []publicKey) {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		//lint:ignore SA1019 users choose their keys, and most are not post-quantum
		if native, err := age.ParseRecipients(strings.NewReader(line)); err == nil {
			recipients = append(recipients, publicKey{native[0], line})
			continue
		}
		//lint:ignore SA1019 as above
		ssh, err := agessh.ParseRecipient(line)
		// The library would skip another key before this one, as an option of authorized_keys.
		if err != nil || !strings.HasPrefix(line, "ssh-") {
			return nil
		}
		recipients = append(recipients, publicKey{ssh, strings.Fields(line)[1]})
	}
	return recipients
}

func readIdentities(file string) (identities []age.Identity, err error) {
	var text []byte
	switch {
	case isPrivateKey(file):
		return nil, errors.New("an identity is the name of a file that holds the private key, " +
			"not the key itself")
	case file == "-":
		text, err = io.ReadAll(os.Stdin)
	default:
		text, err = os.ReadFile(file)
	}
	if err != nil {
		return nil, fmt.Errorf("read the identity: %w", err)
	}
	if ssh, err := agessh.ParseIdentity(text); err == nil {
		return []age.Identity{ssh}, nil
	}
	identities, err = age.ParseIdentities(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%s is not an age identity file (lines that begin with %s) or an "+
			"SSH key without a passphrase (`ssh-keygen -p -f COPY` removes one)",
			file, secretKeyPrefix)
	}
	return identities, nil
}

// missingKeyError returns ErrNoKey with advice. An object does not record its recipients.
func (k keyring) missingKeyError() error {
	const hint = "the private key of a --backup-recipient that the members had when they wrote it"
	if len(k.identities) == 0 {
		return fmt.Errorf("%w: give --identity FILE, with %s", ErrNoKey, hint)
	}
	var publicKeys []string
	for _, identity := range k.identities {
		if x, ok := identity.(*age.X25519Identity); ok {
			publicKeys = append(publicKeys, x.Recipient().String())
		} else {
			// Such a public key is too long to print.
			publicKeys = append(publicKeys, "an SSH or post-quantum key")
		}
	}
	return fmt.Errorf("%w for another key than %s: give --identity FILE, with %s", ErrNoKey,
		strings.Join(publicKeys, " or "), hint)
}
