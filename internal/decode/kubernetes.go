package decode

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
)

// MaxBytes is the size of the largest value that is decoded. By default Kubernetes stores at most
// 1.5 MiB.
const MaxBytes = 4 << 20

// Prefixes of the values that Kubernetes does not store as JSON.
const (
	protobufPrefix  = "k8s\x00"
	encryptedPrefix = "k8s:enc:" // followed by the provider and a colon
	cborPrefix      = "\xd9\xd9\xf7"
)

// Stored is a decoded binary Kubernetes value. It has either JSON or a Note.
type Stored struct {
	// JSON is the object as Kubernetes would write it, but without fields that are null.
	JSON json.RawMessage `json:"object,omitempty"`
	// Note describes a value that has no JSON. It contains none of the value's data.
	Note string `json:"note,omitempty"`
	// Secret is set if the value is a Secret, or may be an unencrypted one.
	Secret bool `json:"secret,omitempty"`
}

// Kubernetes decodes a value. ok is false if it has none of Kubernetes' binary forms.
func Kubernetes(value []byte) (s Stored, ok bool) {
	if rest, ok := bytes.CutPrefix(value, []byte(encryptedPrefix)); ok {
		s.Note = "encrypted by Kubernetes"
		provider, _, _ := bytes.Cut(rest, []byte(":"))
		if slices.Contains([]string{"aescbc", "aesgcm", "kms", "secretbox"}, string(provider)) {
			s.Note += " with " + string(provider)
		}
		return s, true
	}
	if bytes.HasPrefix(value, []byte(cborPrefix)) {
		return Stored{Note: "CBOR, which is not decoded", Secret: true}, true
	}
	envelope, ok := bytes.CutPrefix(value, []byte(protobufPrefix))
	if !ok {
		return Stored{}, false
	}
	// The envelope is a runtime.Unknown: the type, and the object's own message.
	typ, body := findItem(envelope, 1).bytes, findItem(envelope, 2)
	apiVersion, kind := findItem(typ, 1).bytes, findItem(typ, 2).bytes
	var err error
	switch {
	case len(value) > MaxBytes:
		err = errTooLarge
	case !wellFormed(envelope) || len(kind) == 0 || !body.isBytes:
		err = errDamaged
	default:
		s.JSON, err = toJSON(apiVersion, kind, body.bytes)
	}
	if err != nil {
		s.Note = fmt.Sprintf("an object of Kubernetes that can't be decoded: %v", err)
	}
	s.Secret = err != nil || string(kind) == "Secret"
	return s, true
}
