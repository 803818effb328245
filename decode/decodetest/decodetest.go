// Package decodetest writes protobuf by hand, as Kubernetes would store it, for tests that don't
// link Kubernetes' types.
package decodetest

import (
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// Field is a field that holds a string, or a message of these fields.
func Field(number protowire.Number, parts ...string) string {
	tag := protowire.AppendTag(nil, number, protowire.BytesType)
	return string(protowire.AppendString(tag, strings.Join(parts, "")))
}

// Int is a field that holds a number.
func Int(number protowire.Number, n uint64) string {
	return string(protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.VarintType), n))
}

// Entry is an entry of a map.
func Entry(number protowire.Number, key, value string) string {
	return Field(number, Field(1, key), Field(2, value))
}

// Object is a stored object with these fields.
func Object(apiVersion, kind string, fields ...string) string {
	return "k8s\x00" + Field(1, Field(1, apiVersion), Field(2, kind)) + Field(2, fields...)
}
