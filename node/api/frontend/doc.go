// Package frontend is the server side of client connections: gRPC on an http2.Conn. Production, the
// simulator and detcdtest all run it, and add only a Transport. Nothing here blocks or starts a
// goroutine.
//
//	bytes ── Conn ── Stream ── CallTransport ── serve.Call
//
// A Conn turns bytes and time into Streams, with flow control and request memory. A CallTransport
// decodes the requests of one Stream, and encodes its responses.
//
// # Framing
//
// A Conn splits request bodies into messages, tracks deadlines, and writes headers, messages and
// statuses. A call of a method without client streaming gets its Stream once its request is
// complete; the Conn responds to earlier errors itself. A client-streaming call gets it at once.
//
// Other HTTP requests go to Config.HTTP, as Events. It responds with the methods of http2.Conn, and
// must end each Request exactly once, with Forget or Drop, even after Aborted. It must not use the
// Request afterwards, as the memory is reused.
//
// # Encoding
//
// A Codec has hand-written protobuf code for the hot path: puts, ranges, lease keep-alives and
// watch responses. It is wire-compatible with any protobuf library. Other messages use gRPC's
// codec. Services use a Codec for all messages, and may pass it pre-encoded responses (encoded).
//
// A Codec is safe for concurrent use. A watchEncoder belongs to one stream.
package frontend
