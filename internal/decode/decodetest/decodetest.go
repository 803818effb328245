// Package decodetest encodes protobuf as Kubernetes stores it, for tests that do not link
// Kubernetes' types.
package decodetest

import (
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// Field encodes a string field, or a message of the given fields.
func Field(number protowire.Number, parts ...string) string {
	tag := protowire.AppendTag(nil, number, protowire.BytesType)
	return string(protowire.AppendString(tag, strings.Join(parts, "")))
}

// Int encodes an integer field.
func Int(number protowire.Number, n uint64) string {
	return string(protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.VarintType), n))
}

// Entry encodes a map entry.
func Entry(number protowire.Number, key, value string) string {
	return Field(number, Field(1, key), Field(2, value))
}

// Object encodes a stored object with the given fields.
func Object(apiVersion, kind string, fields ...string) string {
	return "k8s\x00" + Field(1, Field(1, apiVersion), Field(2, kind)) + Field(2, fields...)
}
