package logentry

import (
	"encoding/binary"
	"fmt"

	"go.etcd.io/etcd/api/v3/authpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/codec"
)

// ImportedAuth is the authentication state of another cluster. That cluster's tokens are not valid
// after the import, so clients must authenticate again.
type ImportedAuth struct {
	Enabled  bool
	Revision uint64
	// TokenKey is the key that signs tokens if authentication is enabled. It must be a new key.
	TokenKey []byte
	Users    []*authpb.User
	Roles    []*authpb.Role
}

func (a *ImportedAuth) append(b []byte) []byte {
	b = AppendUsersMark(b, UsersMark{Enabled: a.Enabled, Revision: a.Revision})
	b = codec.AppendString(b, a.TokenKey)
	b = appendMessages(b, a.Users)
	return appendMessages(b, a.Roles)
}

func decodeImportedAuth(d *codec.Decoder) ImportedAuth {
	u := DecodeUsersMark(d)
	return ImportedAuth{
		Enabled:  u.Enabled,
		Revision: u.Revision,
		TokenKey: d.Bytes(),
		Users:    decodeMessages[authpb.User](d),
		Roles:    decodeMessages[authpb.Role](d),
	}
}

// UsersMark identifies one state of a cluster's users and roles. The zero value matches no state.
type UsersMark struct {
	Enabled  bool
	Revision uint64
}

// AppendUsersMark appends the encoding of u.
func AppendUsersMark(b []byte, u UsersMark) []byte {
	b = codec.AppendBool(b, u.Enabled)
	return binary.AppendUvarint(b, u.Revision)
}

// DecodeUsersMark decodes the output of AppendUsersMark.
func DecodeUsersMark(d *codec.Decoder) UsersMark {
	return UsersMark{Enabled: d.Bool(), Revision: d.Uvarint()}
}

func appendMessages[M proto.Message](b []byte, list []M) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, m := range list {
		encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
		if err != nil { // the message was decoded before, so its strings are valid UTF-8
			panic(fmt.Sprintf("statemachine: a user or a role cannot be encoded: %v", err))
		}
		b = codec.AppendString(b, encoded)
	}
	return b
}

func decodeMessages[T any, M interface {
	*T
	proto.Message
}](d *codec.Decoder) (list []M) {
	for range d.Count() {
		m := M(new(T))
		err := proto.Unmarshal(d.Bytes(), m)
		if err != nil {
			d.Fail()
		}
		list = append(list, m)
	}
	return list
}
