package web

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// jsonMarshaler implements the gateway's JSON: names as in the .proto files, and zero fields
// omitted. protojson inserts spaces that vary by build. They are removed, to match etcd's
// traditional output.
type jsonMarshaler struct {
	runtime.JSONPb
	lines lineCache
}

var (
	_ runtime.Marshaler = (*jsonMarshaler)(nil)
	_ runtime.Delimited = (*jsonMarshaler)(nil)
)

func newJSONMarshaler() *jsonMarshaler {
	return &jsonMarshaler{JSONPb: runtime.JSONPb{
		MarshalOptions: protojson.MarshalOptions{UseProtoNames: true},
	}}
}

// Marshal implements runtime.Marshaler. The library passes stream messages as single-entry maps.
func (j *jsonMarshaler) Marshal(v any) ([]byte, error) {
	switch v := v.(type) {
	case map[string]any:
		if m, ok := v["result"].(proto.Message); ok {
			return j.lines.get(m, j.marshalLine)
		}
	case map[string]proto.Message:
		if s, ok := v["error"].(*spb.Status); ok {
			return streamErrorLine(status.FromProto(s))
		}
	}
	var b bytes.Buffer
	err := j.compact(&b, v)
	return b.Bytes(), err
}

// Delimiter implements runtime.Delimited. It is empty, as each line includes its newline, so both
// are sent in one chunk. Some clients treat each chunk as an object.
func (*jsonMarshaler) Delimiter() []byte { return []byte{} }

// marshalLine encodes one message of a stream.
func (j *jsonMarshaler) marshalLine(m proto.Message) ([]byte, error) {
	var b bytes.Buffer
	b.WriteString(`{"result":`)
	if err := j.compact(&b, m); err != nil {
		return nil, err
	}
	b.WriteString("}\n")
	return b.Bytes(), nil
}

func (j *jsonMarshaler) compact(b *bytes.Buffer, v any) error {
	text, err := j.JSONPb.Marshal(v)
	if err != nil {
		return err
	}
	b.Grow(len(text) + 2)
	return json.Compact(b, text)
}

// NewDecoder implements runtime.Marshaler. r is a requestBody.
func (j *jsonMarshaler) NewDecoder(r io.Reader) runtime.Decoder {
	body, ok := r.(*requestBody)
	if !ok {
		return j.JSONPb.NewDecoder(r)
	}
	d := json.NewDecoder(r)
	return runtime.DecoderFunc(func(v any) error {
		body.beginMessage()
		var text json.RawMessage
		err := d.Decode(&text)
		if err == nil && !body.streaming {
			// The library would discard the rest. It is read before memory is reserved for the
			// message, as the client could delay it for long.
			_, err = io.Copy(onlySpace{}, io.MultiReader(d.Buffered(), body))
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

// onlySpace is a writer that refuses all but JSON's whitespace.
type onlySpace struct{}

// Write implements io.Writer.
func (onlySpace) Write(p []byte) (int, error) {
	if rest := bytes.TrimLeft(p, " \t\r\n"); len(rest) > 0 {
		return 0, fmt.Errorf("unexpected %.20q after the request: send one JSON object", rest)
	}
	return len(p), nil
}
