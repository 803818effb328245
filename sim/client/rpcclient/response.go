package rpcclient

import (
	"encoding/binary"
	"fmt"
	"net/url"
	"strconv"
)

// extractMessages appends the complete messages of a streaming call to answers.
func (s *stream) extractMessages(answers []Response) ([]Response, error) {
	for len(s.received) >= 5 {
		n := 5 + int(binary.BigEndian.Uint32(s.received[1:]))
		if len(s.received) < n {
			break
		}
		message, err := s.unwrap(s.received[:n:n])
		if err != nil {
			return answers, err
		}
		answers = append(answers, Response{Stream: s.id, More: true, Message: message})
		s.received = s.received[n:]
	}
	return answers, nil
}

// readAnswer parses a finished stream's status and message.
func readAnswer(s *stream) (Response, error) {
	a := Response{Stream: s.id}
	found := map[string]int{}
	for _, f := range s.fields {
		found[f.Name]++
		switch f.Name {
		case ":status":
			if f.Value != "200" {
				return a, fmt.Errorf("stream %d has HTTP status %s", s.id, f.Value)
			}
		case "grpc-status":
			code, err := strconv.ParseUint(f.Value, 10, 32)
			if err != nil {
				return a, fmt.Errorf("stream %d: %w", s.id, err)
			}
			a.Code = uint32(code)
		case "grpc-message":
			text, err := url.PathUnescape(f.Value)
			if err != nil {
				return a, fmt.Errorf("stream %d: %w", s.id, err)
			}
			a.Text = text
		}
	}
	for _, name := range []string{":status", "content-type", "grpc-status"} {
		if found[name] != 1 {
			return a, fmt.Errorf("the response on stream %d has the field %s %d times", s.id, name, found[name])
		}
	}
	if len(s.received) == 0 && (a.Code != 0 || s.streaming) {
		return a, nil
	}
	if len(s.received) < 5 || int(binary.BigEndian.Uint32(s.received[1:])) != len(s.received)-5 {
		return a, fmt.Errorf("the response on stream %d is not one message: %d bytes", s.id, len(s.received))
	}
	var err error
	a.Message, err = s.unwrap(s.received)
	return a, err
}
