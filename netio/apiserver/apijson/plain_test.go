package apijson

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// checkPlain fails if decodePlain accepts a text that decodeAny refuses, or reads otherwise.
func checkPlain(t *testing.T, text []byte, typ protoreflect.MessageType) (accepted bool) {
	t.Helper()
	got, want, original := typ.New().Interface(), typ.New().Interface(), bytes.Clone(text)
	accepted = decodePlain(text, got.ProtoReflect())
	if !bytes.Equal(text, original) {
		t.Fatalf("%s was changed to %s", original, text)
	}
	if !accepted {
		return false
	}
	if err := decodeAny(text, want); err != nil || !bytes.Equal(marshal(t, got), marshal(t, want)) {
		t.Fatalf("%T, %s:\n got %v\nwant %v, error %v", got, text, got, want, err)
	}
	return true
}

func TestDecodePlain_ReadsEveryRequestAsProtojson(t *testing.T) {
	g := generator{rand.New(rand.NewPCG(3, 3)), false}
	edits := strings.Split(`|"|\|0|9|-|+|.|e|=|_|,|:|{|}|[|]| |\n|null|`+"\xff", "|")
	for _, typ := range messageTypes(protoreflect.MethodDescriptor.Input) {
		for range 60 {
			flip := func() bool { return g.IntN(2) == 0 }
			text, err := protojson.MarshalOptions{
				UseProtoNames: flip(), UseEnumNumbers: flip(),
				EmitUnpopulated: flip(), Multiline: flip(),
			}.Marshal(g.message(typ))
			if err != nil {
				t.Fatal(err)
			}
			if !checkPlain(t, text, typ) {
				t.Errorf("%s needs the library for %s", typ.Descriptor().Name(), text)
				break
			}
			for range 20 {
				i := g.IntN(len(text))
				edit := pick(g, edits...)
				checkPlain(t, slices.Concat(text[:i], []byte(edit), text[i+g.IntN(2):]), typ)
			}
		}
	}
}

// Each value goes into each field, so most pairs are invalid.
func TestDecodePlain_AcceptsNoValueThatProtojsonRefuses(t *testing.T) {
	values := strings.Fields(`null true false "true" 0 -0 1 -1 9 "9" 1.0 1e1 "1e1" "01" "+1" "-01"
		"-0" "" "-" "1_0" "0x1" "\u0031" "\u00201" 2147483648 4294967296 9223372036854775808
		18446744073709551616 "YQ" "YQ==" "YQ=" "YR==" "Y\nQ==" "YQ\r\n" "YQ==\r\n\r\n"
		"-_-_" "\/\/\/\/"
		1234 "\ud800" "\ud83d\ude00" "PUT" "put" "NOPUT" "DESCEND" {} [] [null] [{}] [0] [[]] ["a"]
		{"":1} {"key":"YQ==","key":"YQ=="} {"key":null,"key":"YQ=="} {}}{ {}}x`)
	nested := []protoreflect.MessageType{
		(&pb.Compare{}).ProtoReflect().Type(), (&pb.RequestOp{}).ProtoReflect().Type(),
		(&pb.WatchCreateRequest{}).ProtoReflect().Type(),
	}
	for _, typ := range append(messageTypes(protoreflect.MethodDescriptor.Input), nested...) {
		fields := typ.Descriptor().Fields()
		for i := range fields.Len() {
			for _, value := range values {
				first := `{"` + fields.Get(i).JSONName() + `":` + value
				checkPlain(t, []byte(first+"}"), typ)
				for j := range fields.Len() { // duplicates under either name, and oneofs
					checkPlain(t, []byte(first+`,"`+fields.Get(j).TextName()+`":`+value+"}"), typ)
				}
			}
		}
	}
}

func TestDecodePlain_NestsNoDeeperThanProtojson(t *testing.T) {
	for _, depth := range []int{3332, 3333, 3334, 4999, 5000} {
		text := strings.Repeat(`{"success":[{"request_txn":`, depth) + "{}" +
			strings.Repeat("}]}", depth)
		checkPlain(t, []byte(text), (&pb.TxnRequest{}).ProtoReflect().Type())
	}
}
