package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// jsonClient uses the JSON gateway. Like Patroni 3.0.2, it moves to the next endpoint if it gets no
// response, but stays with a member that responds with an error. It does not retry.
type jsonClient struct {
	http      http.Client
	endpoints []string
	unpinned  atomic.Bool
	moves     atomic.Int64
}

func dialJSON(endpoints []string) (grayClient, func(), error) {
	c := &jsonClient{endpoints: endpoints}
	c.http.Transport = &http.Transport{MaxIdleConnsPerHost: 8}
	return c, func() { c.unpinned.Store(true) }, nil
}

// post returns the body of a successful response.
func (c *jsonClient) post(
	ctx context.Context, path string, message proto.Message,
) (io.ReadCloser, error) {
	text, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(message)
	if err != nil {
		return nil, err
	}
	moves := c.moves.Load()
	url := "http://" + c.endpoints[int(moves)%len(c.endpoints)] + "/v3/" + path
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	if path == "watch" {
		request.Header.Set("Grpc-Metadata-Hasleader", "true")
	}
	response, err := c.http.Do(request)
	if err != nil {
		if c.unpinned.Load() {
			c.moves.CompareAndSwap(moves, moves+1) // concurrent failures move it only once
		}
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		defer response.Body.Close()
		reason, _ := io.ReadAll(response.Body) // the status is enough
		return nil, fmt.Errorf("%s: %s", response.Status, bytes.TrimSpace(reason))
	}
	return response.Body, nil
}

func (c *jsonClient) call(ctx context.Context, path string, request, response proto.Message) error {
	body, err := c.post(ctx, path, request)
	if err != nil {
		return err
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	return protojson.Unmarshal(text, response)
}

// decodeStreamed reads one response of a streaming method, which the gateway wraps.
func decodeStreamed(stream *json.Decoder, response proto.Message) error {
	var wrapper struct{ Result, Error json.RawMessage }
	if err := stream.Decode(&wrapper); err != nil {
		return err
	}
	if wrapper.Result == nil {
		return fmt.Errorf("stream error: %s", wrapper.Error)
	}
	return protojson.Unmarshal(wrapper.Result, response)
}

func (c *jsonClient) get(ctx context.Context, key string) error {
	return c.call(ctx, "kv/range", &pb.RangeRequest{Key: []byte(key)}, &pb.RangeResponse{})
}

func (c *jsonClient) put(ctx context.Context, key, value string) (int64, error) {
	var r pb.PutResponse
	err := c.call(ctx, "kv/put", &pb.PutRequest{Key: []byte(key), Value: []byte(value)}, &r)
	return r.GetHeader().GetRevision(), err
}

func (c *jsonClient) watch(
	ctx context.Context, prefix string, from int64, receive func(*pb.WatchResponse),
) error {
	body, err := c.post(ctx, "watch", prefixWatch(prefix, from))
	if err != nil {
		return err
	}
	defer body.Close()
	stream := json.NewDecoder(body)
	for {
		var r pb.WatchResponse
		if err := decodeStreamed(stream, &r); err != nil {
			return err
		}
		receive(&r)
		if r.Canceled {
			return errWatchCanceled
		}
	}
}

func (c *jsonClient) keepAlive(ctx context.Context, lease int64, renewed func()) {
	renewUntilLost(ctx, renewed, func(ctx context.Context) (int64, error) {
		body, err := c.post(ctx, "lease/keepalive", &pb.LeaseKeepAliveRequest{ID: lease})
		if err != nil {
			return 0, err
		}
		defer body.Close()
		var r pb.LeaseKeepAliveResponse
		err = decodeStreamed(json.NewDecoder(body), &r)
		return r.TTL, err
	})
}
