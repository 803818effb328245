package linearizability

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/search"
)

const fileFormat = "detcd history 1"

// fileHeader is a file's first line. Lines counts the others, so that a truncated file cannot pass.
type fileHeader struct {
	Format  string `json:"format"`
	Lines   int    `json:"lines"`
	Partial string `json:"partial,omitzero"`
}

// fileLine is a call, a watcher, or a response to the last watcher.
type fileLine struct {
	Method   string          `json:"method"`
	Client   string          `json:"client,omitzero"`
	Call     int64           `json:"call,omitzero"`
	Return   int64           `json:"return,omitzero"`
	Request  json.RawMessage `json:"request,omitzero"`
	Response json.RawMessage `json:"response,omitzero"`
}

// newRequest returns an empty request of a method, or nil.
func newRequest(method string) proto.Message {
	switch method {
	case "Range":
		return new(pb.RangeRequest)
	case "Put":
		return new(pb.PutRequest)
	case "DeleteRange":
		return new(pb.DeleteRangeRequest)
	case "Txn":
		return new(pb.TxnRequest)
	case "LeaseRevoke":
		return new(pb.LeaseRevokeRequest)
	}
	return nil
}

// Save writes the recording as JSON Lines. After a header, each line is a call, a watcher or one of
// its responses. Times are nanoseconds since the recorder's start, and messages are in protobuf's
// JSON form. The file has all keys and values, but no credentials.
func (r *Recording) Save(w io.Writer) error {
	header := fileHeader{fileFormat, len(r.history.Operations), r.partial}
	for _, watch := range r.history.Watches {
		header.Lines += 1 + len(watch.Deliveries)
	}
	buffer := bufio.NewWriter(w)
	encoder := json.NewEncoder(buffer)
	err := encoder.Encode(header)
	encode := func(m proto.Message) (text json.RawMessage) {
		if m != nil && err == nil {
			text, err = protojson.Marshal(m)
		}
		return text
	}
	write := func(line fileLine) {
		if err == nil {
			err = encoder.Encode(line)
		}
	}
	for _, o := range r.history.Operations {
		name := string(o.Request.ProtoReflect().Descriptor().Name())
		write(fileLine{name[:len(name)-len("Request")], o.Client, o.Call, o.Return,
			encode(o.Request), encode(o.Response)})
	}
	for _, watch := range r.history.Watches {
		write(fileLine{Method: "Watch", Client: watch.Client, Request: encode(watch.Request)})
		for _, d := range watch.Deliveries {
			write(fileLine{Method: "WatchResponse", Return: d.At, Response: encode(d.Response)})
		}
	}
	if err != nil {
		return err
	}
	return buffer.Flush()
}

// Load reads a recording that Save wrote. It refuses an incomplete one.
func Load(r io.Reader) (*Recording, error) {
	buffer := bufio.NewReader(r)
	if start, _ := buffer.Peek(3); bytes.Equal(start, []byte("\ufeff")) {
		_, _ = buffer.Discard(3) // cannot fail after Peek
	}
	decoder := json.NewDecoder(buffer)
	var header fileHeader
	if err := decoder.Decode(&header); err != nil {
		return nil, fmt.Errorf("not a saved history in UTF-8: %w", err)
	}
	if header.Format != fileFormat {
		return nil, fmt.Errorf("the history has the format %q, not %q", header.Format, fileFormat)
	}
	decoder.DisallowUnknownFields()
	recording := &Recording{partial: header.Partial}
	for n := 0; ; n++ {
		var line fileLine
		err := decoder.Decode(&line)
		switch {
		case err == io.EOF && n == header.Lines:
			return recording, nil
		case err == io.EOF || errors.Is(err, io.ErrUnexpectedEOF):
			return nil, fmt.Errorf("the history is truncated or edited: it has %d of %d lines",
				n+1, header.Lines+1)
		case err == nil:
			err = recording.add(line)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d of the history: %w", n+2, err)
		}
	}
}

func (r *Recording) add(line fileLine) error {
	h := &r.history
	if line.Call < 0 || line.Response != nil && line.Return < line.Call {
		return errors.New("the times are out of order")
	}
	switch request := newRequest(line.Method); {
	case request != nil:
		o := search.Operation{Client: line.Client, Call: line.Call, Return: line.Return,
			Request: request}
		err := protojson.Unmarshal(line.Request, request)
		if err == nil && line.Response != nil {
			o.Response = search.NoResponse(request).ProtoReflect().New().Interface()
			err = protojson.Unmarshal(line.Response, o.Response)
		}
		h.Operations = append(h.Operations, o)
		return err
	case line.Method == "Watch":
		watch := search.Watch{Client: line.Client, Request: new(pb.WatchCreateRequest)}
		h.Watches = append(h.Watches, watch)
		return protojson.Unmarshal(line.Request, watch.Request)
	case line.Method == "WatchResponse" && len(h.Watches) > 0:
		watch := &h.Watches[len(h.Watches)-1]
		d := search.Delivery{At: line.Return, Response: new(pb.WatchResponse)}
		watch.Deliveries = append(watch.Deliveries, d)
		return protojson.Unmarshal(line.Response, d.Response)
	}
	return fmt.Errorf("unexpected method %q", line.Method)
}
