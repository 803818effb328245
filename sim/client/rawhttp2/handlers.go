package rawhttp2

import (
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/http2"
)

// This file has stand-ins for the handlers of netio/apiserver, which need goroutines.

// library is a method outside etcd's API, as gRPC reflection is.
var library = frontend.Method{Path: "/library/Echo", SingleRequest: true, Unary: true}

func find(path string) (*frontend.Method, string) {
	if path == library.Path {
		return &library, ""
	}
	return frontend.Find(path)
}

// handleLibrary returns the request's metadata, and an error that needs escaping and has details.
func (s *server) handleLibrary(stream *frontend.Stream) {
	field, _ := stream.Request().Field("echo-bin")
	value, _ := frontend.DecodeBinaryHeader(field)
	stream.AddHeader([]hpack.HeaderField{{Name: "echo-bin", Value: value}}, s.rng.Permille(500))
	stream.AddTrailer([]hpack.HeaderField{{Name: "echo", Value: stream.Field("echo")}})
	st := status.New(codes.Aborted, "100% é")
	st, _ = st.WithDetails(st.Proto()) // it fails only for the code OK
	stream.Finish(st)
}

// handlePlain serves the requests that are not gRPC. The response repeats the body and trailers as
// they arrive, whatever the client's windows. That of /early ends after the first chunk, and /hold
// reads nothing.
func (s *server) handlePlain(e *frontend.Event) {
	conn := s.front
	r := e.Request
	switch {
	case e.Kind == frontend.Aborted:
		conn.Drop(r, http2.NoError)
		return
	case r.Head.Path == "/hold":
		return
	case e.Kind == frontend.Plain:
		conn.Headers(r.Stream, http2.AppendField(nil, ":status", "200"), false)
	}
	end := e.End || r.Head.Path == "/early" && e.Kind == frontend.Body
	conn.Consumed(r.Stream, e.Size)
	if len(e.Trailers) > 0 {
		conn.Headers(r.Stream, http2.AppendField(nil, "echo", e.Trailers[0].Value), true)
	} else {
		conn.Data(r.Stream, end, e.Data)
	}
	if end {
		conn.Forget(r)
	}
}
