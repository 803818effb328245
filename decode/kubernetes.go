package decode

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
)

// BytesMax is the size of the largest value that is decoded. Kubernetes stores 1.5 MiB at most,
// unless it is told otherwise.
const BytesMax = 4 << 20

// How the values begin that Kubernetes does not store as JSON.
const (
	protobufPrefix  = "k8s\x00"
	encryptedPrefix = "k8s:enc:" // and then the provider, a colon, and more
	cborPrefix      = "\xd9\xd9\xf7"
)

// Stored is a value that Kubernetes has stored in a binary form. It has either JSON or a Note.
type Stored struct {
	// JSON is the object as Kubernetes would write it, but without fields that are null.
	JSON json.RawMessage `json:"object,omitempty"`
	// Note says what the value is, and why it has no JSON. Nothing of the value is in it.
	Note string `json:"note,omitempty"`
	// Secret says that the value is a Secret, or that it may be one and its bytes would show it.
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
	case len(value) > BytesMax:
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
