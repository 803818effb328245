package statemachine

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// From format.SigningKeys on, each process signs tokens with a key that exists only in its memory,
// and the state has the public halves. So no disk and no backup holds a secret that makes a token.
// Earlier formats have one shared secret in the state. The upgrade deletes it.

// maxSigningKeys is the number of a member's processes whose tokens stay valid.
const maxSigningKeys = 8

// RestoredTokenKey is the shared key of a restored state before format.SigningKeys, and the prefix
// of those that 0.4.0 derives. It is no secret, so a member never serves with it.
const RestoredTokenKey = "restored "

// signingKeys are the keys of a member's latest processes, newest first.
type signingKeys struct {
	member logentry.MemberID
	keys   []logentry.SigningKey
}

func (s signingKeys) append(b []byte) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, s.member), uint64(len(s.keys)))
	for _, key := range s.keys {
		b = append(b, key[:]...)
	}
	return b
}

func decodeSigningKeys(d *codec.Decoder) signingKeys {
	s := signingKeys{member: d.Uvarint()}
	n := d.Uvarint()
	if n > maxSigningKeys {
		d.Fail()
		return s
	}
	s.keys = make([]logentry.SigningKey, n)
	for i := range s.keys {
		d.Fill(s.keys[i][:])
	}
	return s
}

var markSigningKeyDropped = mark.Rare("a member's oldest signing key is dropped")

func (m *Machine) addSigningKey(member logentry.MemberID, key logentry.SigningKey) {
	row, _ := m.signingKeys.Get(signingKeys{member: member})
	if slices.Contains(row.keys, key) || !m.members.Has(logentry.MemberInfo{ID: member}) {
		return
	}
	markSigningKeyDropped.HitIf(len(row.keys) == maxSigningKeys)
	older := row.keys[:min(len(row.keys), maxSigningKeys-1)]
	m.signingKeys.Put(signingKeys{member, append([]logentry.SigningKey{key}, older...)})
}

// SigningKey returns the published key that begins with prefix.
func (v *View) SigningKey(prefix []byte) (key logentry.SigningKey, found bool) {
	v.signingKeys.Scan(func(row signingKeys) bool {
		for _, k := range row.keys {
			if bytes.HasPrefix(k[:], prefix) {
				key, found = k, true
			}
		}
		return !found
	})
	return key, found
}

// setTokenKey sets the shared secret, if the format version still has one.
func (h *head) setTokenKey(key []byte) {
	h.auth.tokenKey = nil
	if h.format < format.SigningKeys {
		h.auth.tokenKey = slices.Clone(key)
	}
}

// TokenKey returns the secret that signs tokens before format.SigningKeys. It is empty from then
// on, and while authentication is disabled.
func (v *View) TokenKey() []byte { return v.auth.tokenKey }

// HasRestoredTokenKey reports whether anyone could sign a token for this state.
func (v *View) HasRestoredTokenKey() bool {
	return bytes.HasPrefix(v.auth.tokenKey, []byte(RestoredTokenKey))
}
