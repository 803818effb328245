package protocol

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"sync"

	"github.com/gorilla/websocket"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// ErrHalfDuplex is returned for a send on a JSON stream after its first receive.
var ErrHalfDuplex = errors.New("the body of this stream has been sent")

// stream is a grpc.ClientStream of JSON messages. It ends with its context.
type stream struct {
	ctx      context.Context
	messages interface {
		send([]byte) error
		receive() ([]byte, error)
	}
}

func (s *stream) Context() context.Context     { return s.ctx }
func (s *stream) Header() (metadata.MD, error) { return nil, nil }
func (s *stream) Trailer() metadata.MD         { return nil }
func (s *stream) CloseSend() error             { return nil }

func (s *stream) SendMsg(m any) error {
	text, err := protojson.Marshal(m.(proto.Message))
	if err != nil {
		return err
	}
	return s.messages.send(text)
}

func (s *stream) RecvMsg(m any) error {
	text, err := s.messages.receive()
	if err != nil {
		return err
	}
	var line struct{ Result json.RawMessage }
	if err := json.Unmarshal(text, &line); err != nil || line.Result == nil {
		return parseError(text)
	}
	return protojson.Unmarshal(line.Result, m.(proto.Message))
}

// postStream sends all requests in one POST body, as curl does, and reads one line per response.
type postStream struct {
	ctx       context.Context
	gateway   *gateway
	path      string
	responses *bufio.Reader

	mu   sync.Mutex
	body []byte
	sent bool
}

func (p *postStream) send(text []byte) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sent {
		return ErrHalfDuplex
	}
	p.body = append(append(p.body, text...), '\n')
	return nil
}

func (p *postStream) receive() ([]byte, error) {
	if p.responses == nil {
		p.mu.Lock()
		p.sent = true
		p.mu.Unlock()
		body, err := p.gateway.post(p.ctx, p.path, p.body)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(p.ctx, func() { body.Close() })
		p.responses = bufio.NewReader(body)
	}
	line, err := p.responses.ReadBytes('\n')
	if err == io.EOF && len(line) > 0 {
		if json.Valid(line) {
			return line, nil
		}
		err = io.ErrUnexpectedEOF
	}
	return line, err
}

// websocketStream uses one websocket message per request or response.
type websocketStream struct{ conn *websocket.Conn }

func (s websocketStream) send(text []byte) error {
	return s.conn.WriteMessage(websocket.TextMessage, text)
}

func (s websocketStream) receive() ([]byte, error) {
	_, text, err := s.conn.ReadMessage()
	return text, err
}
