// Package apijson decodes the API's requests from JSON, and encodes its responses. It refuses what
// it does not understand, as a dropped field changes a request: a transaction with "compares" would
// write unconditionally.
package apijson

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Unmarshal decodes one request. The error for an unknown field or enum value names it.
func Unmarshal(text []byte, m proto.Message) error {
	proto.Reset(m)
	if decodePlain(text, m.ProtoReflect()) {
		return nil
	}
	return decodeAny(withoutLibraryFields(text), m)
}

// decodeAny decodes all that a request may be, and gives the reason for a refusal.
func decodeAny(text []byte, m proto.Message) error {
	if err := protojson.Unmarshal(text, m); err != nil {
		return err
	}
	return checkEnums(m.ProtoReflect())
}

// checkEnums refuses numbers that name no enum value. protojson checks only names.
func checkEnums(m protoreflect.Message) (err error) {
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.IsMap(): // requests have none
		case field.IsList():
			for i := 0; i < v.List().Len() && err == nil; i++ {
				err = checkValue(field, v.List().Get(i))
			}
		default:
			err = checkValue(field, v)
		}
		return err == nil
	})
	return err
}

func checkValue(field protoreflect.FieldDescriptor, v protoreflect.Value) error {
	switch {
	case field.Message() != nil:
		return checkEnums(v.Message())
	case field.Enum() != nil && field.Enum().Values().ByNumber(v.Enum()) == nil:
		return fmt.Errorf("invalid value for enum field %s: %d", field.Name(), v.Enum())
	}
	return nil
}
