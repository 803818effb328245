package web

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// jsonMarshaler connects the library to package apijson.
type jsonMarshaler struct{ runtime.JSONPb }

var (
	_ runtime.Marshaler = (*jsonMarshaler)(nil)
	_ runtime.Delimited = (*jsonMarshaler)(nil)
)

// Marshal implements runtime.Marshaler. The library passes stream messages as single-entry maps.
func (*jsonMarshaler) Marshal(v any) ([]byte, error) {
	switch v := v.(type) {
	case map[string]any:
		return marshalResponse(v["result"], true)
	case map[string]proto.Message:
		if s, ok := v["error"].(*spb.Status); ok {
			return streamErrorLine(status.FromProto(s))
		}
	}
	return marshalResponse(v, false)
}

// marshalResponse returns the JSON for a result of transcoded.
func marshalResponse(v any, line bool) ([]byte, error) {
	switch v := v.(type) {
	case *responseText:
		return v.text, nil
	case proto.Message:
		wire, err := proto.Marshal(v)
		if err != nil {
			return nil, err
		}
		return appendResponse(nil, mem.BufferSlice{mem.SliceBuffer(wire)}, v, line)
	}
	return nil, fmt.Errorf("%T is not a response", v)
}

// Delimiter implements runtime.Delimited. It is empty, as each line includes its newline, so both
// are sent in one chunk. Some clients treat each chunk as an object.
func (*jsonMarshaler) Delimiter() []byte { return []byte{} }

// NewDecoder implements runtime.Marshaler. r is a requestBody.
func (j *jsonMarshaler) NewDecoder(r io.Reader) runtime.Decoder {
	body, ok := r.(*requestBody)
	if !ok {
		return j.JSONPb.NewDecoder(r)
	}
	d := newValueDecoder(r)
	return runtime.DecoderFunc(func(v any) error {
		body.beginMessage()
		text, err := readValue(d)
		if err == nil && !body.streaming {
			// The library would discard the rest. It is read before memory is reserved for the
			// message, as the client could delay it for long.
			_, err = onlySpace{}.Write(d.UnreadBuffer())
			if err == nil { // there is seldom more, and Copy would allocate 32 KiB
				_, err = io.CopyBuffer(onlySpace{}, body, make([]byte, 256))
			}
		}
		if err == nil {
			err = body.decode(text, v.(proto.Message))
		}
		if body.streaming && err != nil && !errors.Is(err, io.EOF) {
			// The library would treat this as the end of the requests, and report no error.
			body.fail(status.New(codes.InvalidArgument, err.Error()))
		}
		return err
	})
}

// newValueDecoder returns a decoder that checks only the syntax. Package apijson refuses the rest.
func newValueDecoder(r io.Reader) *jsontext.Decoder {
	return jsontext.NewDecoder(r,
		jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// readValue returns the next value, which is valid until the next read. json.Decoder would scan it
// three times and copy it, so it only words a syntax error, as it does in etcd.
func readValue(d *jsontext.Decoder) ([]byte, error) {
	text, err := d.ReadValue()
	if _, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		worded := json.NewDecoder(bytes.NewReader(d.UnreadBuffer())).Decode(new(json.RawMessage))
		err = cmp.Or(worded, err)
	}
	return text, err
}

// onlySpace is a writer that refuses all but JSON's whitespace.
type onlySpace struct{}

// Write implements io.Writer.
func (onlySpace) Write(p []byte) (int, error) {
	if rest := bytes.TrimLeft(p, " \t\r\n"); len(rest) > 0 {
		return 0, fmt.Errorf("unexpected %.20q after the request: send one JSON object", rest)
	}
	return len(p), nil
}
