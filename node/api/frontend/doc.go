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
// An RPCConn splits request bodies into messages, tracks deadlines, and writes headers, messages
// and statuses. Its caller, or owner, implements the methods. It is not safe for concurrent use.
//
// A request to a method without client streaming is delivered once, when it is complete (Call).
// The RPCConn responds to earlier errors itself. A client-streaming request is delivered at once
// (Opened), followed by each message. Other HTTP requests are passed through (Plain) if
// Config.Plain is set.
//
// The owner must end each delivered request exactly once, with Reply, Finish or Drop, even after
// Aborted or DeadlineExceeded. For a Plain request it may also use the methods of http2.Conn. It
// must not use the Request afterwards, as the memory is reused.
//
// # Encoding
//
// A Codec has hand-written protobuf code for the hot path: puts, ranges, lease keep-alives and
// watch responses. It is wire-compatible with any protobuf library. Other messages use gRPC's
// codec. Services use a Codec for all messages, and may pass it pre-encoded responses (Encoded).
//
// A Codec is safe for concurrent use. A WatchEncoder belongs to one stream.
package frontend
