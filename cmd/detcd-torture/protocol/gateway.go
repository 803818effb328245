package protocol

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/gorilla/websocket"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// ErrNoRoute is returned for a call that the gateway does not serve.
var ErrNoRoute = errors.New("the gateway has no route for this call")

// gateway sends calls through the JSON gateway.
type gateway struct {
	urlSuffix  string // the base URL after "http" or "ws"
	transport  *http.Transport
	websockets *websocket.Dialer // if nil, streams use POST
}

func newGateway(t Target, s *sockets, websockets bool) *gateway {
	g := &gateway{urlSuffix: "://" + t.Address, transport: &http.Transport{
		DialContext: s.dial, TLSClientConfig: t.TLS.Clone(), MaxIdleConnsPerHost: 100}}
	if t.TLS != nil {
		g.urlSuffix = "s" + g.urlSuffix
	}
	if websockets {
		g.websockets = &websocket.Dialer{NetDialContext: s.dial, TLSClientConfig: t.TLS.Clone()}
	}
	return g
}

func (g *gateway) close() error {
	g.transport.CloseIdleConnections()
	return nil
}

// route returns the HTTP path of a method such as /etcdserverpb.KV/Range.
func route(method string) (string, error) {
	if name, isInspect := strings.CutPrefix(method, "/detcd.v1.Inspect/"); isInspect {
		return "/v3/detcd/" + strings.ToLower(name), nil
	}
	name := protoreflect.FullName(strings.ReplaceAll(method[1:], "/", "."))
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	if err != nil {
		return "", err
	}
	rule := proto.GetExtension(d.Options(), annotations.E_Http).(*annotations.HttpRule)
	if rule.GetPost() == "" {
		return "", ErrNoRoute
	}
	return rule.GetPost(), nil
}

func tokenOf(ctx context.Context) string {
	md, _ := metadata.FromOutgoingContext(ctx)
	return strings.Join(md.Get(rpctypes.TokenFieldNameGRPC), "")
}

// post returns the body of a successful response.
func (g *gateway) post(ctx context.Context, path string, body []byte) (io.ReadCloser, error) {
	r, err := http.NewRequestWithContext(ctx, "POST", "http"+g.urlSuffix+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if token := tokenOf(ctx); token != "" {
		r.Header.Set("Authorization", token)
	}
	resp, err := g.transport.RoundTrip(r)
	if err == io.EOF { // a stream would mistake it for a clean end
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusOK {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return nil, cmp.Or(err, parseError(text))
}

// parseError decodes a gateway error, which may be wrapped as in a stream.
func parseError(text []byte) error {
	var e struct {
		Code    codes.Code
		Message string
		Error   json.RawMessage
	}
	switch err := json.Unmarshal(text, &e); {
	case err == nil && e.Code != codes.OK:
		return status.Error(e.Code, e.Message)
	case err == nil && len(e.Error) > 0:
		return parseError(e.Error)
	}
	return status.Errorf(codes.Unknown, "unexpected gateway response: %.200s", text)
}

func (g *gateway) Invoke(ctx context.Context, method string, in, out any,
	_ ...grpc.CallOption) error {
	path, err := route(method)
	if err != nil {
		return err
	}
	text, err := protojson.Marshal(in.(proto.Message))
	if err != nil {
		return err
	}
	body, err := g.post(ctx, path, text)
	if err != nil {
		return err
	}
	defer body.Close()
	if text, err = io.ReadAll(body); err != nil {
		return err
	}
	return protojson.Unmarshal(text, out.(proto.Message))
}

func (g *gateway) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string,
	_ ...grpc.CallOption) (grpc.ClientStream, error) {
	path, err := route(method)
	if err != nil {
		return nil, err
	}
	if g.websockets == nil || !desc.ClientStreams {
		return &stream{ctx, &postStream{ctx: ctx, gateway: g, path: path}}, nil
	}
	header := http.Header{}
	if token := tokenOf(ctx); token != "" {
		header.Set("Sec-WebSocket-Protocol", "Bearer,"+token)
	}
	conn, _, err := g.websockets.DialContext(ctx, "ws"+g.urlSuffix+path, header)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	return &stream{ctx, websocketStream{conn}}, nil
}
